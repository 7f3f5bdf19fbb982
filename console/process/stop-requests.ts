/** How the `stop` command reaches whatever runs the mesh. */
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";

const handlers = new WeakMap<Mesh, () => void>();

/** Registers what stops this mesh, for a process that has more to close than the mesh. */
export function onStopRequest(mesh: Mesh, stop: () => void): void {
  handlers.set(mesh, stop);
  mesh.nodes?.onTold("stop", stop);
}

/** Starts a graceful stop in the next turn of the event loop, so that the request can still be answered. */
export function requestStop(mesh: Mesh): void {
  // The program that made the mesh gets a failure from its own call of `stop`, which returns the same promise.
  const stopMesh = (): void => void mesh.stop().catch(() => {});
  setImmediate(handlers.get(mesh) ?? stopMesh);
}
