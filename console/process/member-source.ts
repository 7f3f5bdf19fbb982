/** Remembers where `start` has read each mesh's services from, for `reload --members`. */
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { MemberChanges } from "../../base/api/named/services.ts";

/** Reads the config file again, and gives its members to the mesh. Rejects, and changes nothing, if that is refused. */
export type MemberReload = (mesh: Mesh) => Promise<MemberChanges>;

const reloads = new WeakMap<Mesh, MemberReload>();

/** Stores how a mesh's members are read again. */
export function keepMemberReload(mesh: Mesh, reload: MemberReload): void {
  reloads.set(mesh, reload);
}

/** Undefined for a mesh that was created through the API. */
export function memberReloadOf(mesh: Mesh): MemberReload | undefined {
  return reloads.get(mesh);
}
