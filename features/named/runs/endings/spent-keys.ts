/**
 * The key of a run that an operator has cancelled because its data had changed. A new run with that key would have the
 * same step ids, so another system would answer with the old charge.
 */
import { MeshError } from "../../../../base/api/actor/errors.ts";
import { fieldsOf } from "../../calls/call-header.ts";
import type { RunRecord, StoredRun } from "../stored/records.ts";
import { KEY_MS } from "./run-ending.ts";

/** The record that refuses repeats of a deleted run's call; undefined unless the key was its caller's own. */
export function spentKeyOf({ record, call }: StoredRun, nowMs: number): RunRecord | undefined {
  const { idempotencyKey, isRunCall } = fieldsOf(call?.header);
  if (idempotencyKey === undefined || isRunCall) return undefined;
  const expiresMs = nowMs + KEY_MS;
  return { ...record, status: "finished", entries: 0, updatedMs: nowMs, expiresMs };
}

/** Whether {@link spentKeyOf} has made this finished record. */
export function isSpentKey({ errorCode }: RunRecord): boolean {
  return errorCode !== undefined;
}

/** The answer to a repeat. */
export function spentKeyError({ action }: RunRecord, agent: string): MeshError {
  const text = `${action} of ${agent} was cancelled, after its data had changed; to begin again, use a new idempotencyKey`;
  return new MeshError("MESH_CANCELLED", text);
}
