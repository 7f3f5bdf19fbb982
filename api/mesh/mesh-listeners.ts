import { Listeners } from "./listeners.ts";
import type { MeshEvents } from "./mesh-api.ts";

/** The event emitter behind `mesh.on`. */
export class MeshListeners extends Listeners<MeshEvents> {}
