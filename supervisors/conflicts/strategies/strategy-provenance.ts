import { walkCauses } from "../../../actors/inspection/causal-walk.ts";
import {
  type Preference,
  type Provenance,
  preferStronger,
} from "../../../coordination/conflicts/provenance.ts";
import { writeValue } from "../../../coordination/conflicts/written-value.ts";
import { addressOf, indexOfAddress } from "../../../coordination/topology/address.ts";
import type { Case, Finding } from "./conflict-resolver.ts";

/** Time window (ms) and count limit of the conflicts searched for other agents that hold one of the values. */
const WITNESSES_MS = 3_600_000;
const WITNESSES = 500;

/** The provenance of a value. */
interface Traced extends Provenance {
  readonly description: string;
  /** The agents from which the value originated. */
  readonly origins: readonly number[];
}

/** The length of a message's causal chain, including itself, and the first sender unless that is forgotten. */
interface Way {
  readonly messages: number;
  readonly origin?: { readonly name: string; readonly sentMs: number };
}

/**
 * PROVENANCE_TRACE: follows the causation ids of both values to their origins, and prefers the better-supported one by
 * the rule in `coordination/conflicts/provenance.ts`. Sends the `value-superseded` signal to the other value's origin and to its
 * holder in this conflict. Agents may safely ignore the signal.
 */
export async function strategyProvenance(at: Case): Promise<Finding> {
  const { record, steps, agent } = at;
  const [trace, divergence, prefer, update] = record.strategy.steps;
  if (!("expected" in record) || !("received" in record)) {
    const outcome = "a value is missing: the conflict names only one, or none";
    return { state: "review", outcome, steps };
  }
  const others = await corroborators(at);
  const expected = await traceOf(at, record.expected, record.expectedFrom, others.expected);
  const received = await traceOf(
    at,
    record.received,
    record.receivedFrom ?? [record.messageId],
    others.received,
  );
  steps.push({
    step: trace ?? "Trace both values to origin",
    found: `expected: ${expected.description}; received: ${received.description}`,
  });
  steps.push({
    step: divergence ?? "Identify where divergence occurred",
    found: divergenceOf(expected, received),
  });
  const preference = preferStronger(expected, received);
  steps.push({
    step: prefer ?? "Prefer value with stronger provenance",
    found:
      preference === undefined
        ? "neither is known to be stronger"
        : `${preference.preferred}, ${preference.because}`,
  });
  if (preference === undefined) {
    const outcome = "neither value's provenance is stronger";
    return { state: "review", outcome, steps };
  }
  const weaker = preference.preferred === "expected" ? received : expected;
  const holders = new Set(weaker.origins);
  if (preference.preferred === "received" && agent >= 0) holders.add(agent);
  const description = notifyWeaker(at, preference, holders);
  steps.push({
    step: update ?? "Update weaker source",
    found:
      description.length === 0
        ? "its source is outside of the mesh"
        : `told ${description.join(", ")}`,
  });
  const outcome = `the ${preference.preferred} value is preferred: ${preference.because}`;
  return { state: "resolved", outcome, steps, value: record[preference.preferred] };
}

function notifyWeaker(
  { record, ports }: Case,
  { preferred }: Preference,
  holders: ReadonlySet<number>,
): readonly string[] {
  const { topology } = ports.view;
  const value = record[preferred];
  const instead = preferred === "expected" ? record.received : record.expected;
  const description: string[] = [];
  for (const holder of holders) {
    const { conflictId } = record;
    ports.signal(holder, { type: "value-superseded", conflictId, value, instead });
    description.push(addressOf(topology, holder));
  }
  return description;
}

/** Agents that reported, within the last hour, holding one of the two values for the same fact. */
async function corroborators({
  record,
  ports,
}: Case): Promise<{ readonly expected: readonly string[]; readonly received: readonly string[] }> {
  // Equal values of different facts say nothing about each other.
  if (record.about === undefined) return { expected: [], received: [] };
  const alike = await ports.log.list({
    type: record.type,
    sinceMs: record.atMs - WITNESSES_MS,
    limit: WITNESSES,
  });
  const wanted = { expected: writeValue(record.expected), received: writeValue(record.received) };
  const found = { expected: new Set<string>(), received: new Set<string>() };
  for (const { record: other } of alike) {
    if (other.conflictId === record.conflictId || other.agent === record.agent) continue;
    if (other.about !== record.about || !("expected" in other)) continue;
    const holds = writeValue(other.expected);
    if (holds === wanted.expected) found.expected.add(other.agent);
    if (holds === wanted.received) found.received.add(other.agent);
  }
  return { expected: [...found.expected], received: [...found.received] };
}

async function traceOf(
  at: Case,
  value: unknown,
  from: readonly string[] | undefined,
  held: readonly string[],
): Promise<Traced> {
  const ids = from ?? (await idsOf(at, value));
  const sources = new Set(held);
  const origins = new Set<number>();
  const description: string[] = [];
  let traced = false;
  let hops = Number.POSITIVE_INFINITY;
  let originMs = 0;
  for (const id of ids) {
    const { messages, origin } = await wayOf(at, id);
    if (origin === undefined) {
      description.push(`${id} (traceable for only ${messages} messages)`);
      continue;
    }
    traced = true;
    const { name, sentMs } = origin;
    sources.add(name);
    description.push(`${name}, ${messages} messages away`);
    const sender = indexOfAddress(at.ports.view.topology, name);
    if (sender >= 0) origins.add(sender);
    hops = Math.min(hops, messages);
    originMs = Math.max(originMs, sentMs);
  }
  // An agent that holds a value without naming its origin counts as a source itself, with no further provenance.
  if (ids.length === 0 && value === at.record.expected) {
    sources.add(at.record.agent);
    description.push(`${at.record.agent} itself, which names no source`);
  }
  const reliability = meanReliability(at, [...sources]);
  if (held.length > 0) description.push(`held by ${held.length} others`);
  return {
    sources: [...sources],
    origins: [...origins],
    traced,
    reliability,
    hops,
    originMs,
    description: description.join(", ") || "of unknown origin",
  };
}

/** Traces a message back to its origin, across nodes if the local trace ends without one. */
async function wayOf({ ports }: Case, messageId: string): Promise<Way> {
  const { path, reachedOrigin, originName } = walkCauses(ports.view, messageId);
  const first = path.at(-1);
  if (reachedOrigin && first !== undefined)
    return { messages: path.length, origin: { name: originName, sentMs: first.createdMs } };
  const whole = await ports.traceOverNodes?.(messageId)?.catch(() => undefined);
  if (whole?.reachedOrigin !== true) return { messages: path.length };
  const [{ from, sentMs }] = whole.hops;
  return { messages: whole.hops.length, origin: { name: from, sentMs } };
}

/** The message ids that the reporting agent's `provenance` hook gives for the value. */
async function idsOf(at: Case, value: unknown): Promise<readonly string[]> {
  const known = await at.look(at.agent, { hook: "provenance", value });
  return Array.isArray(known?.found)
    ? known.found.filter((id): id is string => typeof id === "string")
    : [];
}

function meanReliability({ ports }: Case, sources: readonly string[]): number {
  const { registry, topology } = ports.view;
  const known = sources
    .map((source) => indexOfAddress(topology, source))
    .filter((index) => index >= 0);
  if (known.length === 0) return 0;
  return known.reduce((sum, index) => sum + registry.reliability[index], 0) / known.length;
}

function divergenceOf(expected: Traced, received: Traced): string {
  const shared = expected.sources.filter((source) => received.sources.includes(source));
  return shared.length > 0
    ? `after ${shared.join(", ")}, their common origin`
    : "at the origins: they have none in common";
}
