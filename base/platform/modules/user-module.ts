import { isMainThread } from "node:worker_threads";
import { MeshError } from "../../api/actor/errors.ts";
import { enableSourceMaps, loadErrorText } from "./load-error.ts";
import { exportsOf } from "./module-exports.ts";

/** Node's errors for `import`, `export` and `import.meta` in a file that it treats as CommonJS. */
const ES_SYNTAX = /outside a module$|^Unexpected token 'export'$/;

let registering: Promise<void> | undefined;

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
    await prepareLoader(url);
    return exportsOf(await import(url)) as object;
  } catch (cause) {
    throw new MeshError(
      `MESH_${option.toUpperCase()}_MODULE`,
      `${option}: cannot import ${url}: ${loadErrorText(cause)}${fixHint(cause)}`,
      { cause },
    );
  }
}

/** Loads what this thread needs to import a module, but not the module. Rejects if it could not import it. */
export async function prepareLoader(url: string): Promise<void> {
  if (!/\.[mc]?ts$/.test(new URL(url).pathname)) return;
  registering ??= registerTsx();
  await registering;
}

/**
 * Lets this thread load TypeScript modules: through the tsx package if it is installed, and otherwise through Node's
 * type stripping, which knows neither `enum` nor `./step.js` for `step.ts`. Rejects if there is neither.
 */
async function registerTsx(): Promise<void> {
  // Both, because a file outside a package may be either. The names are not literal imports, so tsx stays optional.
  for (const name of ["tsx/cjs/api", "tsx/esm/api"]) {
    const api = (await import(name).catch(() => undefined)) as { register(): unknown } | undefined;
    if (api !== undefined) api.register();
    else if (!process.features.typescript)
      throw new Error("type stripping is off, so TypeScript needs a package: npm install tsx");
  }
}

/** A hint for an ES module inside a CommonJS package, which is what `npm init` creates. */
function fixHint(cause: unknown): string {
  if (!(cause instanceof SyntaxError) || !ES_SYNTAX.test(cause.message)) return "";
  return '; its package.json does not say "type": "module": npm pkg set type=module';
}
