/** Remembers the settings that `start` used for each mesh, so that a copy can be started with them. */
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";

/** Settings as MESH_* variables. */
export type Variables = Readonly<Record<string, string>>;

const variablesOfMesh = new WeakMap<Mesh, Variables>();

/** Stores the settings a mesh was started with. */
export function keepVariables(mesh: Mesh, variables: Variables): void {
  variablesOfMesh.set(mesh, variables);
}

/** The settings a mesh was started with; undefined if it was created through the API. */
export function variablesOf(mesh: Mesh): Variables | undefined {
  return variablesOfMesh.get(mesh);
}
