import { refuse } from "../../../../base/api/actor/refusal.ts";

/**
 * Runs `read`, which validates or encodes a caller's message and does nothing else. Throws its error as the refusal
 * MESH_INVALID_INPUT. Otherwise one caller's bad messages would get the agent quarantined for all callers.
 */
export function readOrRefuse<Value>(read: () => Value): Value {
  try {
    return read();
  } catch (error) {
    throw refuse("MESH_INVALID_INPUT", (error as Error).message);
  }
}
