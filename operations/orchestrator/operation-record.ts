/** The records that operations have in the journal. */

import type { OperationRequestFacts } from "../../actors/sending/shared-payloads.ts";
import type { CutGather } from "../../base/api/mesh/cut.ts";
import type { AvoidedRoute } from "../../base/api/mesh/operation-api.ts";
import { PayloadCodec } from "../../mailbox/values/payload.ts";
import type { EarlierOutcomes } from "./gather.ts";
import type { OperationPlan } from "./operation-plan.ts";
import { laterClasses } from "./operation-times.ts";
import type { OutsideRecord } from "./outside-record.ts";

/** The journal record of an operation: what is needed to resume it after a crash of the process. */
export interface JournaledOperation extends Pick<CutGather, "windowMs" | "next"> {
  /** Number of its first attempt. */
  readonly operation: number;
  readonly messageId: string;
  readonly kind: "scatter-gather" | "cascade";
  readonly plan: Omit<OperationPlan, "at">;
  /** T, ms of the mesh clock; 0 means as soon as possible. */
  readonly arrivalMs: number;
  /** No turn begins after it, ms of the mesh clock. */
  readonly deadlineMs: number;
  /** If it is not `arrivalMs`: the operation's first T, or without one its start, ms of the mesh clock. */
  readonly dueMs?: number;
  /** These two are absent in the first format of the record. */
  readonly thresholds?: CutGather["thresholds"];
  readonly answers?: boolean;
  /** The target agents. */
  readonly agents: Int32Array;
  /** It began as a wave. */
  readonly wasWave?: true;
  /** The agents that finished in earlier processes or phases, and are not in `agents`. */
  readonly earlier?: EarlierOutcomes;
}

/** An operation that the previous process began and did not finish. */
export interface UnfinishedOperation extends JournaledOperation {
  /** Agents that were READY and whose state was restored, so they only have to act. */
  readonly ready: readonly number[];
  /** Some agent has acted, whatever the wall clock says of T. */
  readonly hasActs: boolean;
  readonly outside?: OutsideRecord;
}

/** The fixed agents that an attempt of the previous process was sent to, and those that it skipped. */
export interface RecoveredAttempt {
  readonly messageId: string;
  readonly request: OperationRequestFacts;
  readonly sent: readonly number[];
  readonly skipped: readonly number[];
  /** Those that it may have changed, and when it was due, ms since the epoch. */
  readonly reached: readonly number[];
  readonly dueMs: number;
  /** Set if nothing of it is resumed, so that no result will have its counts. */
  readonly counts?: { readonly selected: number; readonly acted: number };
}

/** The stored form, with the agents as a bitmap. Its times are dates, because the next process has another mesh clock. */
export type StoredRecord = Omit<JournaledOperation, "agents"> & {
  readonly map: Uint8Array;
  readonly outside?: OutsideRecord;
  /** Only in the record of {@link recordOfRoutes}. */
  readonly routes?: readonly AvoidedRoute[];
  /** Only in the record of an item of the agenda. */
  readonly agenda?: object;
};

/** The record under which a node journals its agents' outcomes in another node's operation. A restart resumes nothing from it. */
export function recordOfPart(messageId: string): Uint8Array {
  return emptyRecord({ messageId });
}

/** The record of avoided places. */
export function recordOfRoutes(routes: readonly AvoidedRoute[]): Uint8Array {
  return emptyRecord({ messageId: "routes", routes });
}

/** Decodes a record of the journal. */
export function storedRecordIn(bytes: Uint8Array): StoredRecord {
  return PayloadCodec.forwarding().decodeBytes(bytes) as StoredRecord;
}

/** A record that reads as an operation without agents, whose deadline has passed. */
export function emptyRecord(
  fields: Pick<StoredRecord, "messageId" | "routes" | "agenda">,
): Uint8Array {
  const record = { ...fields, arrivalMs: 0, deadlineMs: 0, map: new Uint8Array(0) };
  return PayloadCodec.forwarding().encodeBytes(record);
}

/** Whether nothing of it may run at `nowMs`. The remaining classes of a cascade end with the window, if it has a T. */
export function hasLapsed(
  { deadlineMs, next }: Pick<JournaledOperation, "deadlineMs" | "next">,
  nowMs: number,
): boolean {
  return deadlineMs <= nowMs && next?.at.kind !== "now";
}

/** The time by which resumed operations are ordered, ms; 0 for one without a T in the first format of the record. */
export function dueMsOf({ arrivalMs, dueMs }: JournaledOperation): number {
  return dueMs ?? arrivalMs;
}

/** A record with its times later by `byMs`. */
export function shifted<T extends Omit<JournaledOperation, "agents">>(
  operation: T,
  byMs: number,
): T {
  const { arrivalMs, deadlineMs, dueMs, next } = operation;
  return {
    ...operation,
    arrivalMs: arrivalMs === 0 ? 0 : arrivalMs + byMs,
    deadlineMs: deadlineMs + byMs,
    ...(dueMs !== undefined && { dueMs: dueMs + byMs }),
    ...(next !== undefined && { next: laterClasses(next, byMs) }),
  };
}
