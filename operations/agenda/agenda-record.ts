/** What the agenda stores: the operations that wait or are remembered, and how far each schedule has come. */

import type { OperationRequestFacts } from "../../actors/sending/shared-payloads.ts";
import type { ScheduleOutcome } from "../../base/api/mesh/open-operations-api.ts";
import type {
  AgentSelection,
  CascadeOptions,
  Operation,
} from "../../base/api/mesh/operation-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { emptyRecord, storedRecordIn } from "../orchestrator/operation-record.ts";
import type { Asked } from "../orchestrator/operation-request.ts";
import type { PlainResult } from "../orchestrator/plain-result.ts";

/** How long after its T an operation of a plan is remembered, ms. */
export const REMEMBERED_MS = 86_400_000;

/** A call of `mesh.all`, as its caller spelled it. Its arguments are the record's payload. */
export interface AllCall {
  readonly kind: string;
  readonly action: string;
  readonly options: object;
  /** Whether the kind's agents are devices or services. */
  readonly isRemote: boolean;
}

/** The agents that have yet to catch up on an operation. */
export interface MissingAgents {
  /** A bit for each row of the topology. Only fixed agents are in it. */
  readonly rows: Uint8Array;
  /** The names of the others: a JSON array, deflated. */
  readonly names: Uint8Array;
  /** The operation's counts so far. */
  readonly selected: number;
  readonly acted: number;
}

/** An operation with a T, as its caller spelled it. Until it begins it has no rows, so it fits any tree. */
export interface AgendaRecord {
  /** `dateMs` is T, ms since the epoch. */
  readonly request: OperationRequestFacts & { readonly id: string; readonly dateMs: number };
  /** That of its first attempt, by which nodes recognize that it has begun. */
  readonly messageId: string;
  /** How long after T an agent may still act, ms. */
  readonly windowMs: number;
  /** When it was called, ms since the epoch. `ttlMs` and `timeoutMs` count from there. */
  readonly calledMs: number;
  readonly operation: Omit<Operation, "id" | "at">;
  readonly options: Omit<CascadeOptions<AgentSelection>, "signal" | "onProgress">;
  readonly all?: AllCall;
  /** The schedule of which it is an occurrence. */
  readonly schedule?: string;
  /** For an occurrence: the time from its T to the following one, ms. */
  readonly gapMs?: number | undefined;
  /** For an occurrence: the entries of its selection that name agents of kinds, which it loads first. */
  readonly loads?: readonly string[];
  /** For an occurrence: agents may act on it without a further write to the agenda. Until then it is certain that none has. */
  readonly mayHaveActs?: true | undefined;
  /** For an occurrence: the mesh has had several nodes since it began, so no single journal has all its acts. */
  readonly hadOtherNodes?: true | undefined;
  /** For an occurrence: its `operationEnded` has been reported. */
  readonly isEnded?: true;
  /** T was given as a delay. */
  readonly isDelay: boolean;
  /** The same call may come again, so the record outlasts the operation. */
  readonly isRemembered: boolean;
  readonly phase: "waiting" | "begun" | "cancelled";
  readonly missing?: MissingAgents | undefined;
  /** Agents began to catch up while its first pass was open, so the skips in that pass's journal may be out of date. */
  readonly hasEarlyCatchUp?: true | undefined;
  /** With that: the skipped agents that have been in `missing`. Undefined if they do not fit; all then count as such. */
  readonly notedSkips?: Pick<MissingAgents, "rows" | "names"> | undefined;
}

/** A stored T of a schedule. Both times are in ms. */
export interface StoredTime {
  readonly dateMs: number;
  /** The time to the following T, or its window if there is none. */
  readonly gapMs: number;
}

/** How far a schedule has come. */
export interface ScheduleMark {
  readonly schedule: string;
  /** The last T that was due, and at first the time of the declaration, ms since the epoch. No T runs that is not after it. */
  readonly afterMs: number;
  /** The T that comes next; null if none is known. Absent in the first format. */
  readonly promise?: StoredTime | null;
  readonly outcome?: ScheduleOutcome | undefined;
}

/** An `operationEnded` of an occurrence, as it is stored. */
export interface StoredEnd {
  readonly id: string;
  readonly arrivalMs: number;
  readonly result?: PlainResult;
  readonly error?: { readonly code: string; readonly message: string };
}

/** The events of a schedule that wait for the app's first listener. */
export interface UnheardEnds {
  readonly unheardOf: string;
  readonly ends: readonly StoredEnd[];
}

/** An occurrence that a new orchestrator has withdrawn, and that devices may have been told. Times are ms since the epoch. */
export interface Withdrawal {
  /** Its `messageId`. */
  readonly withdrawn: string;
  readonly ofSchedule: string;
  readonly idForDevices: string;
  readonly dateMs: number;
  /** The T of the occurrence that replaces it, if there is one. */
  readonly twinMs?: number;
  readonly keptUntilMs: number;
}

/** Anything that the agenda stores. */
export type AgendaItem = AgendaRecord | ScheduleMark | UnheardEnds | Withdrawal;

/** The journal's record of an item. Mesh snapshots and the store that nodes share have the same bytes. */
export function encodeItem(agenda: AgendaItem): Uint8Array {
  return emptyRecord({ messageId: "agenda", agenda });
}

/** The inverse of {@link encodeItem}. */
export function decodeItem(bytes: Uint8Array): AgendaItem {
  return storedRecordIn(bytes).agenda as AgendaItem;
}

/** Whether an item is an operation. */
export function isRecord(item: AgendaItem): item is AgendaRecord {
  return "request" in item;
}

/** Whether an item is a schedule's mark. */
export function isMark(item: AgendaItem): item is ScheduleMark {
  return "afterMs" in item;
}

/** What tells the operations of a plan apart, which may use one id for every day. */
export function eventKeyOf({ id, dateMs = 0 }: OperationRequestFacts): string {
  return `${id} ${Math.round(dateMs)}`;
}

/** The key under which an item is stored. Only that of a record has a space, and a schedule's name has no colon. */
export function keyOf(item: AgendaItem): string {
  if (isRecord(item)) return eventKeyOf(item.request);
  if (isMark(item)) return item.schedule;
  return "withdrawn" in item ? `withdrawn:${item.withdrawn}` : `unheard:${item.unheardOf}`;
}

/** Whether a key is that of a mark. */
export function isKeyOfMark(key: string): boolean {
  return !/[ :]/.test(key);
}

/** When a record's acts are due, ms since the epoch. */
export function dueDateOf({ request, operation }: AgendaRecord): number {
  return request.dateMs - (operation.aheadMs ?? 0);
}

/** When a record's window ends, ms since the epoch. */
export function windowEndOf({ request, windowMs }: AgendaRecord): number {
  return request.dateMs + windowMs;
}

/** When a record that has begun or was cancelled is no longer needed, ms since the epoch. */
export function expiryOf(record: AgendaRecord): number {
  const rememberedMs = record.isRemembered ? record.request.dateMs + REMEMBERED_MS : 0;
  return Math.max(windowEndOf(record), rememberedMs);
}

/** Whether it calls named agents that it must load first. Their rows last only as long as the process. */
export function loadsAgents({ all, loads }: AgendaRecord): boolean {
  return all?.isRemote === false || loads !== undefined;
}

/**
 * The record of an attempt for which the journal has no act, as it was before that attempt. Undefined if `items` have none, or show
 * that its acts were under way.
 */
export function recordBefore(
  items: readonly AgendaItem[],
  messageId: string,
): AgendaRecord | undefined {
  const record = items.filter(isRecord).find((each) => each.messageId === messageId);
  if (record === undefined || record.phase === "cancelled" || record.hasEarlyCatchUp)
    return undefined;
  // Such a call stays a waiting record until it has ended.
  if (record.all?.isRemote === false && record.phase === "begun") return undefined;
  if (record.schedule === undefined) return { ...record, phase: "waiting", missing: undefined };
  const mark = items.filter(isMark).find(({ schedule }) => schedule === record.schedule);
  // An occurrence that waits is not stored. The next orchestrator withdraws this one.
  const isDue = record.isEnded || (mark !== undefined && mark.afterMs >= record.request.dateMs);
  return isDue ? undefined : { ...record, mayHaveActs: undefined };
}

/** What a call with the record's id is compared with. */
export function askedOf({ operation, request, options, all }: AgendaRecord): Asked {
  const { payload, verb = "sync", aheadMs } = operation;
  const kind = request.strategy === undefined ? "scatter-gather" : "cascade";
  const select = all === undefined ? (options.select ?? "all") : `${all.kind}:*`;
  return { kind, payload, verb, request, select, ...defined({ aheadMs: aheadMs || undefined }) };
}
