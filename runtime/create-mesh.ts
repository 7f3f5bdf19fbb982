import { existsSync } from "node:fs";
import { workerData } from "node:worker_threads";
import { MeshError } from "../api/actor/errors.ts";
import type { Mesh, MeshOptions, MeshWithKinds } from "../api/mesh/mesh-api.ts";
import type { Devices } from "../api/named/device-access.ts";
import type { UntypedKinds } from "../api/named/handle.ts";
import { attempt } from "../coordination/primitives/values.ts";
import { checkNodeVersion } from "../platform/node-version.ts";
import { codeUrl } from "../platform/package-files.ts";

/**
 * Starts a mesh and resolves when all its agents are ready.
 *
 * An error that an agent module throws while it is loaded or configured is not retried: this rejects with
 * MESH_AGENT_MODULE, or with the code of the MeshError that `configure` threw. It also rejects when a worker dies five
 * times in a row before its agents are ready.
 *
 * @example
 * await using mesh = await createMesh({ agent: new URL("./counter.js", import.meta.url), topology: { sectors: 10 } });
 * const answer = await mesh.ask("sector-1/cluster-1/agent-1", { add: 2 });
 */
export function createMesh(
  options: MeshOptions & { readonly kinds?: undefined; readonly remoteKinds?: undefined },
): Promise<Mesh>;
/**
 * Starts a mesh that devices can join once `serveMesh` serves it. `DeviceKind` types their actions.
 *
 * @example
 * await using mesh = await createMesh({ remoteKinds: { lamp: { joinToken } } });
 * await serveMesh(mesh, { port: 7300 });
 * await mesh.all("lamp", { at: "in 500ms" }).flash("red");
 */
export function createMesh<Kinds = UntypedKinds>(
  options: MeshOptions & { readonly remoteKinds: object },
): Promise<MeshWithKinds<Kinds> & { readonly devices: Devices }>;
/**
 * Starts a mesh with named agents. Give it the type of their module, and calls are checked and their results inferred.
 * Rejects with MESH_KINDS_MODULE if the module cannot be loaded or exports no kind.
 *
 * @example
 * import type * as kinds from "./kinds.ts";
 * await using mesh = await createMesh<typeof kinds>({ kinds: new URL("./kinds.js", import.meta.url) });
 * await mesh.get("lamp", "porch").flash("red");
 */
export function createMesh<Kinds = UntypedKinds>(
  options: MeshOptions & { readonly kinds: string | URL },
): Promise<MeshWithKinds<Kinds>>;
export function createMesh(options: MeshOptions): Promise<Mesh>;
export async function createMesh(options: MeshOptions): Promise<Mesh> {
  checkNodeVersion();
  options?.signal?.throwIfAborted();
  checkNotBundled();
  checkNotInAgentModule();
  // Imported lazily: agent modules load the package entry point in every worker and need none of this code.
  const { bootMesh } = await import("./boot-mesh.ts");
  return bootMesh(options);
}

/** Threads start from the package's own files, which a bundler does not copy. */
function checkNotBundled(): void {
  // In a CommonJS bundle this throws, because that has no `import.meta.url`.
  if (attempt(() => existsSync(codeUrl("runtime/workers/shard.ts")))) return;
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
