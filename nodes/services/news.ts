import type { Clock } from "../../api/actor/ports.ts";
import type { NodeCounts } from "../../api/mesh/node-api.ts";
import type { Headquarters } from "../../runtime/main-services.ts";
import { NewsDesk } from "../gateway/gossip.ts";
import type { NodesEvents } from "./events.ts";

/** Maximum circuit breakers in a node's gossip. */
const MOST_CIRCUITS = 200;
/** Maximum threats and delegated tasks in a node's gossip. */
const MOST_THREATS = 20;
const MOST_TASKS = 200;

/** The sources of a node's gossip. */
export interface NodesNewsPorts {
  readonly headquarters: Headquarters;
  readonly events: NodesEvents;
  readonly clock: Clock;
  /** This node's name. */
  readonly name: () => string;
  /** Identifies this process; different at each start. */
  readonly origin: string;
}

/** Sets up the exchange of status gossip with other nodes. */
export function openNewsDesk({
  headquarters,
  events,
  clock,
  name,
  origin,
}: NodesNewsPorts): NewsDesk {
  const { incidents, office, scores, nodes } = headquarters;
  const news = new NewsDesk({
    name,
    origin,
    counts: () => countsOf(headquarters),
    incidents,
    letters: office,
    kpis: (since, most) => scores.changes(since, clock.nowMs(), most),
    events: events.tape,
    heard: (node, told) => events.heard(node, told),
  });
  if (nodes !== undefined) nodes.news = news;
  return news;
}

function countsOf(headquarters: Headquarters): NodeCounts {
  const status = headquarters.status();
  const { circuits, threats: desk } = headquarters.guards;
  const { open, finished } = headquarters.tasks.own();
  const { heartbeats, messages, lost, restarts, workers } = status;
  const { conflictsLastHour, lastCascadeMs, frozen, threats } = status;
  return {
    heartbeats,
    messages,
    lost,
    restarts,
    workers,
    circuits: circuits.list().slice(0, MOST_CIRCUITS),
    threatList: desk.list().slice(0, MOST_THREATS),
    tasks: { open: open.slice(0, MOST_TASKS), finished },
    ...(threats !== undefined && { threats }),
    ...(frozen !== undefined && { frozen }),
    ...(conflictsLastHour !== undefined && { conflictsLastHour }),
    ...(lastCascadeMs !== undefined && { lastCascadeMs }),
  };
}
