import type { Mesh, MeshWithKinds, MeshWithTree } from "./base/api/mesh/mesh-api.ts";
import type { MeshOptions } from "./base/api/mesh/mesh-options.ts";
import type { WithTree, WithTreeOptions } from "./base/api/mesh/tree-access.ts";
import type { Devices } from "./base/api/named/device-access.ts";
import type { UntypedKinds } from "./base/api/named/handle.ts";
import { withConsole } from "./console/cli/embedded-mesh.ts";
import { startMesh } from "./runtime/start/start-mesh.ts";

// Editors show the first overload until a call resolves, so it has the common case. `this: never` keeps calls from
// resolving to it: options of type `any` match whichever overload is first, and would lose `devices`. The order of the
// others matters too, because `ReturnType` and `Parameters` take the last overload, or the last generic one.
/**
 * Starts a mesh with named agents. `kinds` is the module that exports their `defineKind` definitions. Give its type as
 * `Kinds`, and calls are checked and their results inferred. With a `dataDir`, the agents outlive the process.
 *
 * Rejects with MESH_KINDS_MODULE if the module cannot be loaded or exports no kind.
 *
 * @example
 * import type * as kinds from "./kinds.ts";
 * await using mesh = await createMesh<typeof kinds>({ kinds: "./kinds.js", dataDir: ".mesh-30k" });
 * await mesh.get("lamp", "porch").flash("red");
 */
export function createMesh<Kinds = UntypedKinds>(
  this: never,
  options: MeshOptions & { readonly kinds: string | URL },
): Promise<MeshWithKinds<Kinds>>;
/**
 * Starts a mesh of fixed agents, and resolves when all of them are ready.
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
  options: MeshOptions & {
    readonly kinds?: undefined;
    readonly remoteKinds?: undefined;
    readonly tree?: undefined;
  },
): Promise<Mesh>;
/** Starts a mesh with both named agents and devices. `Kinds` has the types of both. */
export function createMesh<Kinds = UntypedKinds>(
  options: MeshOptions & { readonly kinds: string | URL; readonly remoteKinds: object },
): Promise<MeshWithKinds<Kinds> & { readonly devices: Devices }>;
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
 * Starts a mesh whose fixed agents are declared by name. Each role of the `tree` is an export of the `agent` module. Give
 * that module's type as `Roles`, and messages and answers are checked against the role in each name.
 *
 * Rejects with InvalidOptionError or MESH_AGENT_MODULE, which name the path of a mistake in the tree.
 *
 * @example
 * const tree = { line: { clusters: 10, agents: { gateway: 1, pump: 9 } } };
 * await using mesh = await createMesh({ agent: new URL("./plant.js", import.meta.url), tree });
 * await mesh.ask("line-7/pump-2", { type: "speed" });
 */
export function createMesh<Roles = object>(
  options: WithTreeOptions<MeshOptions, NoInfer<Roles>> & {
    readonly kinds?: undefined;
    readonly remoteKinds?: undefined;
  },
): Promise<MeshWithTree<Roles>>;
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
/** Starts a mesh with both named agents and a tree. Give it the types of both modules. */
export function createMesh<Kinds, Roles>(
  options: WithTreeOptions<MeshOptions, NoInfer<Roles>> & {
    readonly kinds: string | URL;
  },
): Promise<WithTree<MeshWithKinds<Kinds>, Roles>>;
/** Starts a mesh from options whose type does not tell whether it has named agents or devices. */
export function createMesh(options: MeshOptions): Promise<Mesh>;
export async function createMesh(options: MeshOptions): Promise<Mesh> {
  return await withConsole(startMesh(options), options);
}
