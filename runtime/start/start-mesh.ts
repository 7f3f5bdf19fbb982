import { existsSync } from "node:fs";
import { workerData } from "node:worker_threads";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import {
  limitCompileCache,
  saveCompileCache,
  useCompileCache,
} from "../../base/platform/compile-cache.ts";
import { checkNodeVersion } from "../../base/platform/node-version.ts";
import { codeUrl } from "../../base/platform/package-files.ts";
import { knownMeshOptions } from "../config/option-names.ts";

/** Starts a mesh without a control socket. Rejects as `createMesh` does. */
export async function startMesh(given: MeshOptions): Promise<Mesh> {
  checkNodeVersion();
  const options = knownMeshOptions(given);
  options?.signal?.throwIfAborted();
  checkNotBundled();
  checkNotInAgentModule();
  limitCompileCache();
  useCompileCache();
  // Imported lazily: agent modules load the package entry point in every worker and need none of this code.
  const { bootMesh } = await import("./boot-mesh.ts");
  const mesh = await bootMesh(options);
  saveCompileCache();
  return mesh;
}

/** Threads start from the package's own files, which a bundler does not copy. */
function checkNotBundled(): void {
  // In a CommonJS bundle this throws, because that has no `import.meta.url`.
  if (attempt(() => existsSync(codeUrl("runtime/workers/worker.ts")))) return;
  throw new MeshError(
    "MESH_BUNDLED",
    "mesh-30k cannot run from inside a bundle, because its threads start from its own files. Mark the package " +
      "external (esbuild: --external:mesh-30k) and install it beside the bundle",
  );
}

/** Every worker imports the agent module, so each would start another mesh, without end. */
function checkNotInAgentModule(): void {
  if (workerData?.meshTrial === undefined && !(Symbol.for("mesh-30k.worker") in globalThis)) return;
  throw new MeshError(
    "MESH_AGENT_MODULE",
    "createMesh was called while an agent module loaded. Every worker loads that module: put the call inside " +
      '`if (isMainThread) { … }` (from "node:worker_threads"), or move the agent to its own file',
  );
}
