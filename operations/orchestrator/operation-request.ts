/** What a call of `cascade` or `scatterGather` asks for, and whether a call with the same id may join it. */

import { isDeepStrictEqual } from "node:util";
import {
  digestOf,
  hexOf,
  type OperationRequestFacts,
} from "../../actors/sending/shared-payloads.ts";
import { InvalidOptionError, MeshError } from "../../base/api/actor/errors.ts";
import type {
  CascadeOptions,
  CascadeStrategy,
  Operation,
} from "../../base/api/mesh/operation-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import {
  defaultQuorum,
  type OperationPlan,
  planGather,
  planOperation,
  readAt,
  type ScatterOptions,
} from "./operation-plan.ts";
import { isList, type Selection, type Selector } from "./selection.ts";

/** Maximum characters of an operation's id. */
export const MAX_ID_LENGTH = 128;
/** Commands take an id as one word, and terminals print it. */
const ID = /^[^\s\p{C}]+$/u;
/** Hexadecimal digits that are kept of a selection's hash. */
const SELECTION_DIGITS = 16;

/** The part of an operation by which a call that joins it is checked. */
export interface Asked extends Pick<OperationPlan, "payload" | "verb" | "request" | "aheadMs"> {
  readonly kind: "cascade" | "scatter-gather";
  /** As its caller spelled it. Only shown; `request.selection` is what is compared. */
  readonly select?: Selection;
}

/** Throws InvalidOptionError unless `id` can be an operation's id. */
export function checkId(id: unknown): asserts id is string {
  if (typeof id === "string" && id.length <= MAX_ID_LENGTH && ID.test(id)) return;
  const expected = `a text of 1 to ${MAX_ID_LENGTH} characters, without spaces or control characters`;
  throw new InvalidOptionError("id", id, expected);
}

/** The error for an id that no open operation has. */
export function unknownOperation(id: string): MeshError {
  return new MeshError(
    "MESH_UNKNOWN_OPERATION",
    `id: no operation ${id} waits or runs; it may have ended. operations lists the others`,
  );
}

/** The facts of a call whose operation is valid. `strategy` is undefined for a scatter-gather. */
export function requestFactsOf(
  operation: Operation,
  options: ScatterOptions,
  strategy: CascadeStrategy | undefined,
  selector: Pick<Selector, "capabilitiesIn">,
): OperationRequestFacts {
  const { id, at, requiresCapabilities = [] } = operation;
  const { select } = options;
  const arrival = readAt(at ?? "earliest-quorum", 0, 0);
  const isDate = arrival.kind === "time" && arrival.wallOffsetMs !== undefined;
  const capabilities = selector.capabilitiesIn(select);
  return {
    selection: selectionHashOf(select, requiresCapabilities),
    options: chosenOptions(operation, options, strategy),
    ...defined({ id, strategy }),
    ...(capabilities.length > 0 && { capabilities }),
    ...(isDate && { dateMs: arrival.atMs }),
  };
}

/** What is the same for two selections with the same entries and capabilities, in any order. */
export function selectionHashOf(select: Selection, capabilities: readonly string[]): string {
  const entries = isList(select) ? select : [String(select ?? "all")];
  const asSet = (list: readonly string[]): string[] => [...new Set(list)].sort();
  const text = JSON.stringify([asSet(entries), asSet(capabilities)]);
  return hexOf(digestOf(new TextEncoder().encode(text))).slice(0, SELECTION_DIGITS);
}

/** The options that change what an operation does or how it is judged, without those that have their default. */
function chosenOptions(
  operation: Operation,
  options: ScatterOptions & Pick<CascadeOptions, "peopleTimeoutMs">,
  strategy: CascadeStrategy | undefined,
): Record<string, unknown> {
  const effective = (given: Operation, settings: typeof options): Record<string, unknown> => {
    const plan = planOperation(given, 0);
    const { payload: _, at: __, requiresCapabilities: ___, weight, ...ofPlan } = plan;
    const { thresholds, windowMs, answers, oneTruth } = planGather(
      settings,
      defaultQuorum(strategy),
    );
    const { requiredReadyRate, ...rates } = thresholds;
    const { timeoutMs, peopleTimeoutMs, catchUp = false } = settings;
    // Each class of a priority-first cascade has its own default.
    const quorum = strategy === "priority-first" ? settings.quorum : requiredReadyRate;
    const ofGather = { windowMs, quorum, answers, oneTruth, timeoutMs, peopleTimeoutMs, catchUp };
    return { ...ofPlan, payloadWeight: weight, ...rates, ...ofGather };
  };
  const { payload, at, verb } = operation;
  const usual = effective({ payload, ...defined({ at, verb }) }, {});
  const chosen = Object.entries(effective(operation, options));
  return Object.fromEntries(chosen.filter(([name, value]) => value !== usual[name]));
}

/**
 * Throws MESH_OPERATION_EXISTS unless `second` asks for the same as `first`, whose T is the date `arrivalMs`. Both payloads
 * must be as agents get them.
 */
export function checkJoin(
  id: string,
  first: Asked,
  arrivalMs: number | undefined,
  second: Asked,
): void {
  const difference = differenceOf(first, first.request?.dateMs ?? arrivalMs, second);
  if (difference === undefined) return;
  throw new MeshError(
    "MESH_OPERATION_EXISTS",
    `id: the operation ${id} has not ended, and ${difference}; cancel it first, or choose another id`,
  );
}

/**
 * Throws MESH_NOBODY_IN_TIME if the date of a new operation with an id has passed. A plan that is issued at every start has
 * such operations, and they must not show up in the history as failures. `nowMs` is ms since the epoch.
 */
export function checkDateIsAhead({ request }: Asked, nowMs: number): void {
  const { id, dateMs = Number.POSITIVE_INFINITY } = request ?? {};
  if (id === undefined || dateMs > nowMs) return;
  throw new MeshError(
    "MESH_NOBODY_IN_TIME",
    `at: ${new Date(dateMs).toISOString()} has passed, and no operation ${id} waits or runs; it may have run already, so issue only operations whose T is still to come`,
  );
}

/** How `second` differs from `first`, whose T is the date `dateMs`; undefined if it does not. */
export function differenceOf(
  first: Asked,
  dateMs: number | undefined,
  second: Asked,
): string | undefined {
  if (first.kind !== second.kind) return `is a ${first.kind}`;
  if (first.verb !== second.verb) return `has the verb ${first.verb}, not ${second.verb}`;
  if (!isDeepStrictEqual(first.payload, second.payload)) return "has another payload";
  if (first.request !== undefined && first.request.selection !== second.request?.selection)
    return "has another selection";
  const option = otherOptionOf(first.request, second.request);
  if (option !== undefined) return `has another ${option}`;
  const askedMs = second.request?.dateMs;
  // An ISO date has no fractions of a ms.
  if (askedMs === undefined || Math.abs(askedMs - (dateMs ?? Number.NaN)) < 1) return undefined;
  const iso = (ms: number): string => new Date(ms).toISOString();
  return dateMs === undefined ? "has no T" : `has its T at ${iso(dateMs)}, not ${iso(askedMs)}`;
}

/** The name of an option in which two calls differ. */
function otherOptionOf(first: Asked["request"], second: Asked["request"]): string | undefined {
  if (first?.options === undefined || second?.options === undefined) return undefined;
  if (first.strategy !== second.strategy) return "strategy";
  const [ours, theirs] = [first.options, second.options];
  return Object.keys({ ...ours, ...theirs }).find((name) => ours[name] !== theirs[name]);
}
