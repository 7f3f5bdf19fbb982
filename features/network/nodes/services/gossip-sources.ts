import type { NodeCounts } from "../../../../base/api/mesh/node-api.ts";
import type { OpenOperation } from "../../../../base/api/mesh/operation-api.ts";
import type { EventBacklog } from "../../../../base/api/services/backlog-api.ts";
import { defined } from "../../../../base/coordination/primitives/values.ts";
import { childAddressOn } from "../../../../base/coordination/topology/child-address.ts";
import { wallOffsetMs } from "../../../../base/platform/clock.ts";
import { Gossip, type GossipSources, MAX_EVENT_NAME } from "../gateway/gossip.ts";
import type { NodeParts } from "../node-parts.ts";
import type { DistributedEvents } from "./events.ts";
import type { LocalServices } from "./local-services.ts";

/** Maximum circuit breakers in a node's gossip. */
const MAX_CIRCUITS = 200;
/** Maximum threats and delegated tasks in a node's gossip. */
const MAX_THREATS = 20;
const MAX_TASKS = 200;
/** Maximum operations in a node's gossip, in the order of their T. */
const MAX_OPERATIONS = 500;
/** The first of them have their selection and message. */
const MAX_OPERATIONS_WITH_TEXTS = 100;

type Sources = Pick<
  LocalServices,
  | "incidents"
  | "deadLetters"
  | "scores"
  | "circuits"
  | "threats"
  | "tasks"
  | "status"
  | "conflictsLastHour"
  | "operations"
>;

/** The sources of a node's gossip. */
export interface GossipPorts
  extends NodeParts<"endpoint" | "clock">,
    Pick<GossipSources, "name" | "origin"> {
  readonly local: Sources;
  readonly events: DistributedEvents;
}

/** Sets up the exchange of status gossip with other nodes. */
export function openGossip({ local, endpoint, events, clock, name, origin }: GossipPorts): Gossip {
  const { incidents, deadLetters, scores } = local;
  endpoint.gossip = new Gossip({
    wallOffsetMs: () => wallOffsetMs(clock),
    name,
    origin,
    counts: () => countsOf(local, name()),
    incidents,
    letters: deadLetters,
    kpis: (since, max) => scores.changes(since, clock.nowMs(), max),
    events: events.recent,
    heard: (node, remote) => events.emitRemote(node, remote),
  });
  return endpoint.gossip;
}

function countsOf(local: Sources, node: string): NodeCounts {
  const status = local.status();
  const { open, finished, paused } = local.tasks.own();
  const withNodeName = <Task extends { readonly agent: string }>(task: Task): Task => ({
    ...task,
    agent: childAddressOn(node, task.agent),
  });
  const { heartbeats, messages, lost, restarts, workers } = status;
  const { children, lastCascadeMs, threats, events, store } = status;
  const frozen = status.frozen?.map((part) => ({
    ...part,
    scope: childAddressOn(node, part.scope),
  }));
  return {
    heartbeats,
    messages,
    lost,
    restarts,
    workers,
    circuits: local.circuits.list().slice(0, MAX_CIRCUITS),
    threatList: local.threats.list().slice(0, MAX_THREATS),
    tasks: {
      open: open.slice(0, MAX_TASKS).map(withNodeName),
      finished,
      paused: paused.map(withNodeName),
      counts: status.tasks,
    },
    operations: local.operations.list().slice(0, MAX_OPERATIONS).map(withFewTexts),
    conflictsLastHour: local.conflictsLastHour(status).own,
    ...defined({ children, threats, frozen, lastCascadeMs, conflictWriter: store?.node }),
    ...(events && { events: withShortName(events) }),
  };
}

function withShortName(backlog: EventBacklog): EventBacklog {
  const { oldest } = backlog;
  return { ...backlog, oldest: { ...oldest, name: oldest.name.slice(0, MAX_EVENT_NAME) } };
}

function withFewTexts(operation: OpenOperation, place: number): OpenOperation {
  const { select: _, message: __, ...rest } = operation;
  return place < MAX_OPERATIONS_WITH_TEXTS ? operation : rest;
}
