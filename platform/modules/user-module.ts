import { isMainThread } from "node:worker_threads";
import { MeshError } from "../../api/actor/errors.ts";
import { enableSourceMaps, loadErrorText } from "./load-error.ts";
import { exportsOf } from "./module-exports.ts";
import { loadTypeScript } from "./source-loader.ts";

/** Node's errors for `import`, `export` and `import.meta` in a file that it treats as CommonJS. */
const ES_SYNTAX = /outside a module$|^Unexpected token 'export'$/;

/**
 * The exports of the module that an option names. Rejects with MESH_AGENT_MODULE, MESH_KINDS_MODULE,
 * MESH_CLIENTS_MODULE or MESH_SCENARIO_MODULE.
 */
export async function importUserModule(
  url: string,
  option: "agent" | "kinds" | "clients" | "scenario",
): Promise<object> {
  // Not on main, where the host program decides how its stack traces look.
  if (!isMainThread) enableSourceMaps();
  try {
    if (/\.[mc]?ts$/.test(new URL(url).pathname)) await loadTypeScript();
    return exportsOf(await import(url)) as object;
  } catch (cause) {
    throw new MeshError(
      `MESH_${option.toUpperCase()}_MODULE`,
      `${option}: cannot import ${url}: ${loadErrorText(cause)}${fixHint(cause)}`,
      { cause },
    );
  }
}

/** A hint for an ES module inside a CommonJS package, which is what `npm init` creates. */
function fixHint(cause: unknown): string {
  if (!(cause instanceof SyntaxError) || !ES_SYNTAX.test(cause.message)) return "";
  return '; its package.json does not say "type": "module": npm pkg set type=module';
}
