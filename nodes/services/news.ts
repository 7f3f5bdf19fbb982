import type { Clock } from "../../api/actor/ports.ts";
import type { NodeCounts } from "../../api/mesh/node-api.ts";
import type { MainServices } from "../../runtime/main-services.ts";
import { Gossip } from "../gateway/gossip.ts";
import type { DistributedEvents } from "./events.ts";

/** Maximum circuit breakers in a node's gossip. */
const MOST_CIRCUITS = 200;
/** Maximum threats and delegated tasks in a node's gossip. */
const MOST_THREATS = 20;
const MOST_TASKS = 200;

/** The sources of a node's gossip. */
export interface NodesNewsPorts {
  readonly mainServices: MainServices;
  readonly events: DistributedEvents;
  readonly clock: Clock;
  /** This node's name. */
  readonly name: () => string;
  /** Identifies this process; different at each start. */
  readonly origin: string;
}

/** Sets up the exchange of status gossip with other nodes. */
export function openGossip({ mainServices, events, clock, name, origin }: NodesNewsPorts): Gossip {
  const { incidents, office, scores, nodes } = mainServices;
  const news = new Gossip({
    name,
    origin,
    counts: () => countsOf(mainServices),
    incidents,
    letters: office,
    kpis: (since, most) => scores.changes(since, clock.nowMs(), most),
    events: events.tape,
    heard: (node, told) => events.heard(node, told),
  });
  if (nodes !== undefined) nodes.news = news;
  return news;
}

function countsOf(mainServices: MainServices): NodeCounts {
  const status = mainServices.status();
  const { circuits, threats: desk } = mainServices.guards;
  const { open, finished } = mainServices.tasks.own();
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
