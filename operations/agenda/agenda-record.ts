/** What the agenda stores: the operations that wait or are remembered, and how far each schedule has come. */

import type { OperationRequestFacts } from "../../actors/sending/shared-payloads.ts";
import type { AgentSelection, CascadeOptions, Operation } from "../../api/mesh/operation-api.ts";
import { defined } from "../../coordination/primitives/values.ts";
import { emptyRecord, storedRecordIn } from "../orchestrator/operation-record.ts";
import type { Asked } from "../orchestrator/operation-request.ts";

/** How long after its T an event of a plan is remembered, ms. */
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
  readonly gapMs?: number;
  /** T was given as a delay. */
  readonly isDelay: boolean;
  /** The same call may come again, so the record outlasts the operation. */
  readonly isRemembered: boolean;
  readonly phase: "waiting" | "begun" | "cancelled";
  readonly missing?: MissingAgents | undefined;
  /** Agents began to catch up while its first pass was open, so the skips in that pass's journal may be out of date. */
  readonly hasEarlyCatchUp?: true | undefined;
}

/** How far a schedule has come. */
export interface ScheduleMark {
  readonly schedule: string;
  /** No occurrence runs whose T is this date or earlier, ms since the epoch. */
  readonly afterMs: number;
  /** Tells the messages of its occurrences from those of another mesh. */
  readonly tag: string;
}

/** Anything that the agenda stores. */
export type AgendaItem = AgendaRecord | ScheduleMark;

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

/** What tells the events of a plan apart, which may use one id for every day. */
export function eventKeyOf({ id, dateMs = 0 }: OperationRequestFacts): string {
  return `${id} ${Math.round(dateMs)}`;
}

/** The key under which an item is stored. That of a mark has no space, so it is no event's. */
export function keyOf(item: AgendaItem): string {
  return isRecord(item) ? eventKeyOf(item.request) : item.schedule;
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

/** Whether it calls named agents that it must load first. It then stays a waiting record until they have acted. */
export function loadsAgents({ all }: AgendaRecord): boolean {
  return all?.isRemote === false;
}

/** What a call with the record's id is compared with. */
export function askedOf({ operation, request }: AgendaRecord): Asked {
  const { payload, verb = "sync", aheadMs } = operation;
  const kind = request.strategy === undefined ? "scatter-gather" : "cascade";
  return { kind, payload, verb, request, ...defined({ aheadMs: aheadMs || undefined }) };
}
