import { walkCauses } from "../../../actors/inspection/causal-walk.ts";
import type { ConflictRecord } from "../../../base/coordination/conflicts/conflict-entry.ts";
import {
  type Provenance,
  preferStronger,
} from "../../../base/coordination/conflicts/provenance.ts";
import { writeValue } from "../../../base/coordination/conflicts/written-value.ts";
import { addressOf, indexOfAddress } from "../../../base/coordination/topology/address.ts";
import { type Case, review, type Verdict } from "./conflict-resolver.ts";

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
 * the rule in `base/coordination/conflicts/provenance.ts`. Sends the `value-superseded` signal to the other value's origin and to its
 * holder in this conflict. Agents may safely ignore the signal.
 */
export async function strategyProvenance(at: Case): Promise<Verdict> {
  const { record, step, agent, ports } = at;
  if (!("expected" in record) || !("received" in record))
    return review("a value is missing: the conflict names only one, or none");
  const { conflictId, expectedFrom, receivedFrom = [record.messageId] } = record;
  const others = await sameFact(at);
  const expected = await traceOf(at, record.expected, expectedFrom, others);
  const received = await traceOf(at, record.received, receivedFrom, others);
  step(0, `expected: ${expected.description}; received: ${received.description}`);
  step(1, divergenceOf(expected, received));
  const preference = preferStronger(expected, received);
  if (preference === undefined) {
    step(2, "neither is known to be stronger");
    return review("neither value's provenance is stronger");
  }
  const { preferred, because } = preference;
  step(2, `${preferred}, ${because}`);
  const holders = new Set((preferred === "expected" ? received : expected).origins);
  if (preferred === "received" && agent >= 0) holders.add(agent);
  const value = record[preferred];
  const instead = preferred === "expected" ? record.received : record.expected;
  for (const holder of holders)
    ports.signal(holder, { type: "value-superseded", conflictId, value, instead });
  const told = [...holders].map((holder) => addressOf(ports.view.topology, holder));
  step(3, told.length === 0 ? "its source is outside of the mesh" : `told ${told.join(", ")}`);
  return { state: "resolved", outcome: `the ${preferred} value is preferred: ${because}`, value };
}

/** The conflicts of the last hour in which other agents reported holding a value for the same fact. */
async function sameFact({ record, ports }: Case): Promise<readonly ConflictRecord[]> {
  // Equal values of different facts say nothing about each other.
  if (record.about === undefined) return [];
  const alike = await ports.log.list({
    type: record.type,
    sinceMs: record.atMs - WITNESSES_MS,
    limit: WITNESSES,
  });
  return alike
    .map((conflict) => conflict.record)
    .filter(
      (other) =>
        other.agent !== record.agent && other.about === record.about && "expected" in other,
    );
}

async function traceOf(
  at: Case,
  value: unknown,
  from: readonly string[] | undefined,
  others: readonly ConflictRecord[],
): Promise<Traced> {
  const text = writeValue(value);
  const holders = others.filter(({ expected }) => writeValue(expected) === text);
  const held = new Set(holders.map(({ agent }) => agent));
  const ids = from ?? (await idsOf(at, value));
  const sources = new Set(held);
  const origins = new Set<number>();
  const description: string[] = [];
  let hops = Number.POSITIVE_INFINITY;
  let originMs = 0;
  for (const id of ids) {
    const { messages, origin } = await wayOf(at, id);
    if (origin === undefined) {
      description.push(`${id} (traceable for only ${messages} messages)`);
      continue;
    }
    const { name, sentMs } = origin;
    sources.add(name);
    description.push(`${name}, ${messages} messages away`);
    const sender = indexOfAddress(at.ports.view.topology, name);
    if (sender >= 0) origins.add(sender);
    hops = Math.min(hops, messages);
    originMs = Math.max(originMs, at.ports.toDateMs?.(sentMs) ?? sentMs);
  }
  // An agent that holds a value without naming its origin counts as a source itself, with no further provenance.
  if (ids.length === 0 && value === at.record.expected) {
    sources.add(at.record.agent);
    description.push(`${at.record.agent} itself, which names no source`);
  }
  const reliability = meanReliability(at, [...sources]);
  if (held.size > 0) description.push(`held by ${held.size} others`);
  return {
    sources: [...sources],
    origins: [...origins],
    traced: Number.isFinite(hops),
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
