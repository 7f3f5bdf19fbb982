/**
 * How a store reports damage. It returns {@link DAMAGED} in place of a record, body or row that it has lost, so that a
 * request for many agents still succeeds. A dump or a save carries that marker like any value, so a restored agent is
 * still damaged, and does not start empty.
 */
import { MeshError } from "../../../base/api/actor/errors.ts";

/** Stands for a lost value. No record, JSON text or MessagePack value begins with the byte 0xc1. */
export const DAMAGED: Uint8Array = Uint8Array.from(Buffer.from("\xc1damaged", "latin1"));

const AGENT_DAMAGED = "MESH_AGENT_DAMAGED";

/** Whether a value from a store is {@link DAMAGED}. */
export function isDamaged(value: Uint8Array | undefined): boolean {
  return value?.[0] === DAMAGED[0] && Buffer.compare(value, DAMAGED) === 0;
}

/** MESH_AGENT_DAMAGED, for an agent that has lost its state or a row. */
export function agentDamaged(name: string, part: "state" | "row" = "state"): MeshError {
  return new MeshError(
    AGENT_DAMAGED,
    `${part === "row" ? "a stored row" : "the stored state"} of ${name} is damaged; list all damage with ` +
      "mesh-30k check, and then destroy the agent, restore a backup, or run mesh-30k salvage --to DIR",
  );
}

/** Whether an error is an {@link agentDamaged}. */
export function isDamageError(error: unknown): error is MeshError {
  return error instanceof MeshError && error.code === AGENT_DAMAGED;
}

/** For a request about many agents that leaves a damaged one out: emits a process warning. Throws any other error. */
export function warnOfDamage(error: unknown): undefined {
  if (!isDamageError(error)) throw error;
  process.emitWarning(error.message, { code: error.code });
}
