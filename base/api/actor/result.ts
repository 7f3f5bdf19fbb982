import type { ConflictDetail, ConflictType } from "../../coordination/conflicts/conflict.ts";

/**
 * The outcome of a message at one agent: READY +1, TRANSIT 0, CONFLICT −1. A handler never returns TRANSIT: it is what
 * others see while the outcome is unknown.
 */
export type Trinary = 1 | 0 | -1;

export interface Ready<Value = unknown> {
  readonly state: 1;
  readonly value: Value;
}

export interface Conflict {
  readonly state: -1;
  readonly conflict: ConflictDetail;
}

/** What a handler returns. */
export type Result<Value = unknown> = Ready<Value> | Conflict;

/** What an asker gets: the result, or TRANSIT when the deadline came first and the outcome is unknown. */
export type Answer<Value = unknown> = Result<Value> | Transit;

export interface Transit {
  readonly state: 0;
  /** How long the asker waited, ms. */
  readonly waitedMs: number;
  /** Set if a named agent has said why the call cannot begin in time. The call will then never run. */
  readonly reason?: string;
}

/** Maximum length of a conflict type that is converted from a non-string value. */
const MAX_TYPE = 200;

/** Identifies a conflict even when an agent module has imported another copy of this package. */
const BRAND = Symbol.for("mesh-30k.conflict");

const READY_WITHOUT_VALUE: Ready<undefined> = Object.freeze({ state: 1, value: undefined });

/** READY: the message was handled. The optional value is the answer to an `ask`. */
export function ready(): Ready<undefined>;
export function ready<Value>(value: Value): Ready<Value>;
export function ready<Value>(value?: Value): Ready<Value | undefined> {
  return value === undefined ? READY_WITHOUT_VALUE : { state: 1, value };
}

/**
 * CONFLICT: the message was understood, but contradicts what this agent knows. An action that returns it is rolled back,
 * and its call rejects with MESH_CONFLICT, whose `data` is the detail.
 */
export function conflict(detail: ConflictDetail): Conflict {
  return Object.defineProperty({ state: -1 as const, conflict: detail }, BRAND, { value: true });
}

/** Whether an action's result was made by {@link conflict}. An object that only has the same fields was not. */
export function isConflict(value: unknown): value is Conflict {
  return typeof value === "object" && value !== null && BRAND in value;
}

/** Converts a handler's return value to a result: undefined is READY without a value. TypeError if it is invalid. */
export function asResult(returned: unknown, isOfAct = false): Result {
  if (returned === undefined) return ready();
  const state = (returned as Result | null)?.state;
  if (state === 1) return returned as Result;
  if (state === -1) return { state, conflict: asDetail((returned as Conflict).conflict) };
  const type = returned === null ? "null" : typeof returned;
  throw new TypeError(
    `${isOfAct ? "act" : "receive"} returned ${type}: expected ready(value), conflict(detail) or nothing`,
  );
}

/** Ensures that the detail has a string `type`: plain JavaScript behaviors can return anything. */
export function asDetail(detail: ConflictDetail): ConflictDetail {
  if (typeof detail !== "object" || detail === null) return { type: typeNamed(detail) };
  return typeof detail.type === "string" ? detail : { ...detail, type: typeNamed(detail.type) };
}

function typeNamed(given: unknown): ConflictType {
  // `String()` throws for some objects.
  const name = typeof given === "object" && given !== null ? "object" : String(given);
  return name.slice(0, MAX_TYPE) as ConflictType;
}

export type { ConflictDetail, ConflictType };
