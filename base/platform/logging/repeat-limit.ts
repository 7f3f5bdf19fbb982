/** Keeps a flood of one failure out of a thread's log: its first lines are written, and then a count each minute. */
import type { Log } from "../../api/actor/ports.ts";
import type { Scheduler } from "../scheduler.ts";

/** Time between two counts of one failure, ms. A failure that has not repeated for this long is forgotten. */
export const COUNT_EVERY_MS = 60_000;
/** Failures that a thread remembers. Beyond this, the one that was quiet longest is counted and forgotten. */
export const MAX_FAILURES = 200;
/** Cases of one failure that each get a line: its agents, and the numbers and ids in its error. */
export const MAX_CASES = 50;
/** Characters of a text or a field by which failures are told apart. */
const MAX_COMPARED = 300;
/** Agents that a count names. */
const MAX_NAMED = 5;

const REPEATS = "repeats of a failure were not logged";
/** The fields that name a line's agent. */
const AGENT_FIELDS: readonly string[] = ["actor", "subject", "agent"];

type Level = "warn" | "error";
type Fields = Readonly<Record<string, unknown>>;

/** A {@link Log} that counts repeated failures. */
export interface LimitedLog extends Log {
  /** The log below it, for the lines that a user's code writes. */
  readonly unlimited: Log;
  /** Writes the counts, and forgets all failures. Call it before the thread ends. */
  flush(): void;
}

interface Failure {
  readonly level: Level;
  /** What its count says about it. */
  readonly about: Fields;
  /** The cases that have had their line, with their repeats since the last count. */
  readonly cases: Map<string, { readonly agent: string; repeats: number }>;
  /** Also includes the cases beyond {@link MAX_CASES}. */
  repeats: number;
  cancel: () => void;
}

/** The agents with the highest counts, highest first. */
export function mostAffected(counts: Iterable<readonly [string, number]>): Record<string, number> {
  return Object.fromEntries([...counts].sort((a, b) => b[1] - a[1]).slice(0, MAX_NAMED));
}

/** The log that writes every line of `log`. */
export function withoutLimit(log: Log): Log {
  return (log as Partial<LimitedLog>).unlimited ?? log;
}

/**
 * Limits the warnings and errors that have an agent or an `error`. The others report changes, such as a breaker's, whose
 * order matters.
 */
export function limitRepeats(log: Log, later: Scheduler): LimitedLog {
  /** The one that was quiet longest comes first. */
  const failures = new Map<string, Failure>();

  function write(level: Level, fields: Fields, text: string): void {
    const agent = AGENT_FIELDS.map((name) => fields[name]).find((each) => typeof each === "string");
    const isFailure = agent !== undefined || fields.error !== undefined;
    if (!isFailure || isFirst(level, fields, text, agent ?? "")) log[level](fields, text);
  }

  /** Whether a line is the first of its case. If not, it is counted. */
  function isFirst(level: Level, fields: Fields, text: string, agent: string): boolean {
    const prefix = `${agent}: `;
    const what = text.startsWith(prefix) ? text.slice(prefix.length) : text;
    const facts = factsOf(fields);
    const exact = JSON.stringify([level, what.slice(0, MAX_COMPARED), facts]);
    // A word with a digit is a value or an id, which differs in each message of a flood.
    const key = exact.replaceAll(/[\w-]+/g, (word) => (/\d/.test(word) ? "#" : word));
    const failure = failures.get(key) ?? begin(key, level, { failure: what, ...textsOf(facts) });
    failures.delete(key);
    failures.set(key, failure);
    const known = failure.cases.get(agent + exact);
    if (known === undefined && failure.cases.size < MAX_CASES) {
      failure.cases.set(agent + exact, { agent, repeats: 0 });
      return true;
    }
    if (known !== undefined) known.repeats++;
    failure.repeats++;
    return false;
  }

  function begin(key: string, level: Level, about: Fields): Failure {
    if (failures.size >= MAX_FAILURES) end(failures.keys().next().value as string);
    const endPeriod = (): void => {
      if (writeCount(failure)) failure.cancel = later(COUNT_EVERY_MS, endPeriod);
      else failures.delete(key);
    };
    const cancel = later(COUNT_EVERY_MS, endPeriod);
    const failure: Failure = { level, about, cases: new Map(), repeats: 0, cancel };
    return failure;
  }

  function end(key: string): void {
    const failure = failures.get(key) as Failure;
    failures.delete(key);
    failure.cancel();
    writeCount(failure);
  }

  /** False if the failure has not repeated. Forgets the cases that have not, so that new ones get their line. */
  function writeCount(failure: Failure): boolean {
    const { level, about, cases, repeats } = failure;
    if (repeats === 0) return false;
    const byAgent = new Map<string, number>();
    for (const [key, each] of cases) {
      if (each.repeats === 0) cases.delete(key);
      else if (each.agent !== "")
        byAgent.set(each.agent, (byAgent.get(each.agent) ?? 0) + each.repeats);
      each.repeats = 0;
    }
    failure.repeats = 0;
    log[level]({ repeats, ...about, agents: mostAffected(byAgent) }, REPEATS);
    return true;
  }

  return {
    unlimited: log,
    debug: (fields, text) => log.debug(fields, text),
    info: (fields, text) => log.info(fields, text),
    warn: (fields, text) => write("warn", fields as Fields, text),
    error: (fields, text) => write("error", fields as Fields, text),
    flush(): void {
      for (const key of [...failures.keys()]) end(key);
    },
  };
}

/** The plain fields that tell failures apart: not the agent, the stack or a time. */
function factsOf(fields: Fields): Fields {
  const facts: Record<string, unknown> = {};
  for (const [name, given] of Object.entries(fields)) {
    if (AGENT_FIELDS.includes(name) || name === "stack" || name.endsWith("Ms")) continue;
    const value = given instanceof Error ? given.message : given;
    if (typeof value === "string") facts[name] = value.slice(0, MAX_COMPARED);
    else if (typeof value === "number" || typeof value === "boolean") facts[name] = value;
  }
  return facts;
}

function textsOf(facts: Fields): Fields {
  return Object.fromEntries(Object.entries(facts).filter(([, value]) => typeof value === "string"));
}
