import { walkCauses } from "../../../actors/inspection/causal-walk.ts";
import { isOutside } from "../../../actors/thread/message-id.ts";
import type { ClockReading } from "../../../base/coordination/clocks/clock-offset.ts";
import type { StampedEvent } from "../../../base/coordination/conflicts/conflict.ts";
import { orderEvents } from "../../../base/coordination/conflicts/event-order.ts";
import { addressOf, indexOfAddress } from "../../../base/coordination/topology/address.ts";
import type { Case, Verdict } from "./conflict-resolver.ts";

/** Timeout for a worker to report an agent's clock offset, ms. */
const CLOCK_MS = 2000;
/** Maximum agents whose clocks are queried. */
const MAX_AGENTS = 64;

/**
 * CLOCK_RECONCILIATION: orders the conflict's events, or else the messages that led to it, by Lamport stamp, and finds
 * where wall-clock times contradict that order. Identifies the drifting clock and its offset, using the agent's probes
 * if there are any. It corrects the events' times only, and sets no clock.
 */
export async function strategyClock(at: Case): Promise<Verdict> {
  const { record, step, ports } = at;
  const chain = chainOf(at);
  // Never mix the two lists: Lamport stamps from other systems and from the mesh have different origins.
  const events = record.events?.length ? record.events : chain;
  step(0, `${record.events?.length ?? 0} events named, ${chain.length} messages traced`);
  const offsets = await offsetsOf(at, events);
  const { drift, inversions, remaining, ordered } = orderEvents(events, offsets);
  const contradictions = inversions.map(
    ({ cause, effect, byMs }) => `${effect.agent} ${byMs} ms before ${cause.agent}`,
  );
  step(1, contradictions.join("; ") || "no clock contradicts the timestamps");
  const blame = drift && `${drift.agent} is off by ${drift.driftMs} ms (${drift.known})`;
  step(2, blame ?? "none found");
  step(3, `${chainText(ordered)}; caused by ${chainText([...chain].reverse())}`);
  if (drift === undefined || remaining.length > 0) {
    const outcome =
      inversions.length === 0
        ? "no event's clock contradicts its timestamp: clock drift is not the cause"
        : (blame ?? "these events do not show which clock is off");
    return { state: "review", outcome, value: ordered };
  }
  ports.lines.warn({ conflict: record.conflictId, ...drift }, "a clock is off");
  return { state: "resolved", outcome: `the clock of ${blame}`, value: ordered };
}

function chainText(events: readonly StampedEvent[]): string {
  return events.map(({ agent, lamport }) => `${lamport} ${agent}`).join(" → ") || "nothing known";
}

/** The messages that led to the conflict, as events by the mesh's own clock. */
function chainOf({ record, ports }: Case): readonly StampedEvent[] {
  const { view } = ports;
  return walkCauses(view, record.messageId).path.map(({ source, createdMs, lamport }) => ({
    agent: isOutside(view.topology, source) ? "outside" : addressOf(view.topology, source),
    atMs: createdMs,
    lamport,
  }));
}

async function offsetsOf(
  { ports }: Case,
  events: readonly StampedEvent[],
): Promise<ReadonlyMap<string, ClockReading>> {
  const offsets = new Map<string, ClockReading>();
  const agents = [...new Set(events.map(({ agent }) => agent))].slice(0, MAX_AGENTS);
  await Promise.all(
    agents.map(async (agent) => {
      const index = indexOfAddress(ports.view.topology, agent);
      if (index < 0) return;
      const answer = await ports.request(index, { verb: "clock" }, CLOCK_MS).catch(() => undefined);
      const { reading } = (answer ?? {}) as { readonly reading?: ClockReading | null };
      if (reading) offsets.set(agent, reading);
    }),
  );
  return offsets;
}
