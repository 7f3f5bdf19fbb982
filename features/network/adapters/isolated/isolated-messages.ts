// The protocol between an isolated process and its worker. The process is untrusted: its messages are validated, and
// each is attributed to the agent that owns the turn.

import type { CleanupReason } from "../../../../base/api/actor/behavior.ts";
import type { ErrorDetails } from "../../../../base/api/actor/error-details.ts";
import { isCount } from "../../../../base/coordination/primitives/values.ts";

/** What the process is to do in a turn. */
export type Step =
  | { readonly kind: "init" }
  | { readonly kind: "restore"; readonly snapshot: Uint8Array }
  | {
      readonly kind: "receive" | "act";
      readonly message: unknown;
      readonly envelope: Readonly<Record<string, unknown>>;
    }
  | {
      readonly kind: "cleanup";
      readonly reason: CleanupReason["reason"];
      readonly error: ErrorDetails | undefined;
    };

/** A command from the worker to the process. */
export type Order =
  | (Step & { readonly turn: number; readonly who: Who })
  /** The signal of an open turn has aborted. */
  | { readonly kind: "abort"; readonly turn: number; readonly reason: ErrorDetails }
  | { readonly kind: "answer"; readonly call: number; readonly outcome: unknown }
  | {
      readonly kind: "refusal";
      readonly call: number;
      readonly code: string;
      readonly text: string;
      /** The asked agent called `refuse`. */
      readonly isByAgent: boolean;
      /** What the asked agent threw, without its stack. */
      readonly cause: ErrorDetails | undefined;
    };

/** The first command to a process. */
export interface Setup {
  readonly module: string;
  readonly options: unknown;
  /** Size limit of one message from the process, bytes. */
  readonly frameBytes: number;
}

/** The agent that a turn belongs to. */
export interface Who {
  readonly self: number;
  readonly address: string;
  readonly name: string;
  readonly args: unknown;
  readonly impedanceClass: string;
  /** Seeds `ctx.random` for this turn. */
  readonly seed: number;
}

/** A message from the process to the worker. */
export type ChildMessage =
  | { readonly kind: "ready"; readonly cleansUp: boolean }
  /** An unhandled rejection, or an exception outside any turn. */
  | { readonly kind: "stray"; readonly error: ErrorDetails }
  | { readonly kind: "unloadable"; readonly text: string }
  | {
      readonly kind: "done";
      readonly turn: number;
      /** 0 is a refusal, and `value` its code and message. */
      readonly state: 1 | 0 | -1;
      readonly value: unknown;
      /** The agent's state as opaque bytes. Undefined after a thrown refusal. */
      readonly snapshot: Uint8Array | undefined;
    }
  | { readonly kind: "failed"; readonly turn: number; readonly error: ErrorDetails }
  /** The signal of an ask has aborted. */
  | { readonly kind: "abort"; readonly turn: number; readonly call: number }
  | (Send & { readonly kind: "tell" })
  | (Send & { readonly kind: "ask"; readonly call: number })
  | { readonly kind: "log"; readonly turn: number; readonly text: string };

interface Send {
  readonly turn: number;
  readonly to: number | string;
  readonly message: unknown;
  readonly options: object | undefined;
}

/** Texts are truncated to this many characters. */
export const MAX_TEXT = 1_000;
/** Maximum messages from the process in one turn, including the one that ends it; more count as a flood. */
export const MESSAGES_PER_TURN = 10_000;

/** Validates a message from the process; undefined if it is malformed. */
export function readChildMessage(given: unknown): ChildMessage | undefined {
  if (typeof given !== "object" || given === null) return undefined;
  const { kind, turn, call, to, message, options, text, state, value, snapshot, cleansUp, error } =
    given as Readonly<Record<string, unknown>>;
  if (kind === "ready") return { kind, cleansUp: cleansUp === true };
  if (kind === "stray") return isDetails(error) ? { kind, error } : undefined;
  if (kind === "unloadable") return { kind, text: String(text).slice(0, MAX_TEXT) };
  if (!isCount(turn)) return undefined;
  switch (kind) {
    case "done":
      if ((state !== 1 && state !== 0 && state !== -1) || !isSnapshot(snapshot)) return undefined;
      return { kind, turn, state, value, snapshot };
    case "failed":
      return isDetails(error) ? { kind, turn, error } : undefined;
    case "abort":
      return isCount(call) ? { kind, turn, call } : undefined;
    case "log":
      return typeof text === "string" ? { kind, turn, text: text.slice(0, MAX_TEXT) } : undefined;
    case "tell":
      return isTarget(to) && isOptions(options) ? { kind, turn, to, message, options } : undefined;
    case "ask":
      if (!isCount(call) || !isTarget(to) || !isOptions(options)) return undefined;
      return { kind, turn, call, to, message, options };
    default:
      return undefined;
  }
}

/** Its other members are checked by `reviveError`. */
function isDetails(value: unknown): value is ErrorDetails {
  const { name, message } = (value ?? {}) as Partial<ErrorDetails>;
  return typeof name === "string" && typeof message === "string";
}

function isSnapshot(value: unknown): value is Uint8Array | undefined {
  return value === undefined || value instanceof Uint8Array;
}

/** Whether a value has the form of a ref or an address. Only the worker knows whether it names an actor. */
export function isTarget(value: unknown): value is number | string {
  return typeof value === "number" || (typeof value === "string" && value.length < 200);
}

function isOptions(value: unknown): value is object | undefined {
  return value === undefined || (typeof value === "object" && value !== null);
}
