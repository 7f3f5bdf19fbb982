/** Arguments shared by `forecast`, `scatter` and `cascade`: the operation and its target agents. */

import { VERBS, type Verb } from "../../api/actor/message.ts";
import type { Operation } from "../../api/mesh/operation-api.ts";
import type { ArrivalTime } from "../../coordination/planning/arrival-time.ts";
import { QUORUM_BASES, type QuorumOf } from "../../coordination/planning/quorum.ts";
import { defined } from "../../coordination/primitives/values.ts";
import { usageError } from "../terminal/exit.ts";
import { DAY_MS } from "../terminal/format.ts";
import type { Arguments, Parameter } from "./command.ts";
import { callWords, messageOf, PRIORITY, TTL, tellOptions, timeoutParameter } from "./message.ts";
import { choiceOption, countOption, durationOption, flagOption, option } from "./parameters.ts";
import { anything, arrivalTime, choice, share, text } from "./values.ts";

/** Help text that explains the positional arguments of these commands. */
export const WORDS_HELP: string =
  "If the first word is observe, orient, decide, act, record or sync, it is the verb; the default is sync. " +
  "The remaining words are the message, as JSON or text. If the message itself starts with one of these " +
  "words, give the verb with --verb.";

/** `--select`. */
export const SELECT: Parameter<string | undefined> = Object.freeze({
  schema: text("all, an address, an impedance class or a capability").optional(),
  help: "all, an address such as sector-7, an impedance class, a capability, or a kind such as lamp:* (default: all)",
  value: "selection",
  complete: "address",
} as const);

/** Parameters for the operation, its time, its targets and the required confidence. */
export const OPERATION: {
  readonly verb: Parameter<Verb | undefined>;
  readonly message: Parameter;
  readonly at: Parameter<ArrivalTime | undefined>;
  readonly readyBy: Parameter<number | undefined>;
  readonly select: Parameter<string | undefined>;
  readonly quorum: Parameter<number | undefined>;
  readonly quorumOf: Parameter<QuorumOf | undefined>;
} = Object.freeze({
  verb: {
    schema: choice(VERBS).optional(),
    help: `what the agents are asked to do: ${VERBS.join(", ")} (default: sync)`,
    place: "word",
    value: "verb",
    complete: VERBS,
  },
  message: {
    schema: anything("a message").optional(),
    help: "JSON, or text when it is not JSON (default: null)",
    place: "rest",
    fromText: messageOf,
    fromWords: callWords,
  },
  at: {
    schema: arrivalTime().optional(),
    help:
      'when agents should be READY: "in 500ms", a time, earliest-quorum (default; the soonest the quorum is ' +
      "expected) or now (each as soon as it can)",
    value: "time",
    complete: ["earliest-quorum", "now"],
  },
  readyBy: option(
    "share",
    share(0.5, 0.999),
    "target probability that each agent is READY by then (default: 0.95)",
  ),
  select: SELECT,
  quorum: option("share", share(0, 1), "share of agents that must be READY (default: 0.95)"),
  quorumOf: choiceOption(
    "agents",
    QUORUM_BASES,
    "addressed (default), or selected: skipped agents count against the quorum",
  ),
} as const);

/** Parameters for sending the operation and gathering its results. */
export const GATHER: {
  readonly window: Parameter<number | undefined>;
  readonly timeout: Parameter<number | undefined>;
  readonly hold: Parameter<boolean | undefined>;
  readonly noHold: Parameter<boolean | undefined>;
  readonly priority: Parameter<number | undefined>;
  readonly ttl: Parameter<number | undefined>;
  readonly count: Parameter<number | undefined>;
} = Object.freeze({
  window: durationOption(
    0,
    DAY_MS,
    "how early or late READY still counts as on time (default: 500ms)",
  ),
  timeout: timeoutParameter("5s, or longer when --at needs it", "time limit for the operation"),
  hold: flagOption(
    "agents that are READY early wait, and act at the target time (default: on when --at is a time)",
  ),
  noHold: flagOption("agents act as soon as they are READY"),
  priority: PRIORITY,
  ttl: {
    ...TTL,
    help: "skip work that has not started within this time (default: --timeout)",
  },
  count: countOption(
    1,
    100_000,
    "run this many times in sequence, and report on all runs (default: 1)",
  ),
} as const);

/** The values of {@link OPERATION} and {@link GATHER} that make an operation. */
export type OperationWords = Pick<
  Arguments<typeof OPERATION>,
  "verb" | "message" | "at" | "readyBy"
> &
  Partial<Arguments<typeof GATHER>>;

/** Throws UsageError if both `--hold` and `--no-hold` are given. */
export function checkHold(command: string, { hold, noHold }: OperationWords): void {
  if (hold !== true || noHold !== true) return;
  throw usageError(command, `expected --hold or --no-hold, got both`, "noHold");
}

/** Builds the operation from the arguments. Unset ones are omitted, so that the mesh's defaults apply. */
export function operationOf(words: OperationWords): Operation {
  const { verb, message, at, readyBy, hold, noHold, priority, ttl } = words;
  const holds = hold ?? (noHold === undefined ? undefined : !noHold);
  return {
    payload: message ?? null,
    verb: verb ?? "sync",
    ...defined({ at, readyBy, hold: holds }),
    ...tellOptions(priority, ttl),
  };
}
