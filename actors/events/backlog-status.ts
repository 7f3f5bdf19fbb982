import type { EventBacklog } from "../../base/api/services/backlog-api.ts";
import type { AgentQueue } from "./agent-queue.ts";
import type { ListenerLine } from "./listener-line.ts";

/** What the queues do not show. */
export interface BacklogFacts extends Pick<EventBacklog, "bytes" | "failures" | "hasListener"> {
  readonly fill: number;
  /** Ms of the mesh clock. */
  readonly nowMs: number;
  /** The name of the event with this index. */
  nameOf(queue: AgentQueue, index: number): string;
}

/** Where an agent's oldest unfinished event is. */
type Place = Pick<ListenerLine, "queue" | "index" | "emittedMs" | "error">;

/** Sums up the queues; undefined if no event waits. Events that have ended, and only stay for late listeners, do not count. */
export function backlogOf(
  queues: Iterable<AgentQueue>,
  { fill, nowMs, nameOf, ...facts }: BacklogFacts,
): EventBacklog | undefined {
  let [waiting, agents, failing] = [0, 0, 0];
  let oldest: Place | undefined;
  let failure: Place | undefined;
  for (const queue of queues) {
    const places = placesIn(queue).filter(({ index }) => index < queue.end);
    if (places.length === 0) continue;
    agents++;
    waiting += queue.end - Math.min(...places.map(({ index }) => index));
    if (places.some(({ error }) => error !== undefined)) failing++;
    for (const place of places) {
      oldest = older(oldest, place);
      if (place.error !== undefined) failure = older(failure, place);
    }
  }
  if (oldest === undefined) return undefined;
  const { queue, index, emittedMs } = oldest;
  return {
    waiting,
    agents,
    failing,
    ...facts,
    isFull: fill >= 1,
    oldest: {
      agent: queue.agent,
      name: nameOf(queue, index),
      ageMs: Math.max(0, nowMs - emittedMs),
    },
    ...(failure && { error: failure.error as string }),
  };
}

function placesIn(queue: AgentQueue): readonly Place[] {
  if (queue.missingListeners === 0) return queue.lines;
  const missing = { queue, index: queue.endedUpTo, emittedMs: queue.openedMs, error: undefined };
  return [missing, ...queue.lines];
}

function older(known: Place | undefined, place: Place): Place {
  return known === undefined || place.emittedMs < known.emittedMs ? place : known;
}
