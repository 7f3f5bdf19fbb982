/** What the queue of tasks reads from the registry, the routes and the predictor. */

import { HEADER_VERB } from "../../actors/thread/names.ts";
import { UndeliverableError } from "../../base/api/actor/errors.ts";
import { actionOf, isCall } from "../../base/api/named/call.ts";
import { ACTIVE } from "../../base/coordination/registry/agent-state.ts";
import { isVacantPlace } from "../../base/coordination/registry/place-departures.ts";
import { ABSENT, PRESENT } from "../../base/coordination/registry/presence.ts";
import { isPerson } from "../../base/coordination/registry/timing-class.ts";
import { indexOfAddress } from "../../base/coordination/topology/address.ts";
import { isNamedRow, type Topology } from "../../base/coordination/topology/topology.ts";
import type { OperationPorts } from "../orchestrator/operation-ports.ts";
import { ANY_AGENT } from "../orchestrator/selection.ts";
import { outstandingWork } from "../sector/lead-times.ts";
import type { AgentFacts, Pool, TaskRequest } from "./task.ts";

/** The pool of the agents in the selection `name` that have these capabilities. Its `members` throws InvalidOptionError. */
export function poolOf(
  { selector, thread }: OperationPorts,
  task: unknown,
  name: string,
  capabilities: readonly string[],
): Pool {
  const { state, presence } = thread.view.registry;
  const selection = name === ANY_AGENT ? undefined : name;
  const needs = selector.bitsFor(selection, capabilities);
  const type = typeOf(task) || capabilities.join();
  const { view, departures } = thread;
  const place = placeOf(view.topology, name);
  const number = departures.numberOf(place);
  // A selection that was empty from the start fails for that reason.
  const hadOwner = place >= 0 && !isVacantPlace(view, place);
  const isRemoved = (): boolean =>
    hadOwner && (departures.numberOf(place) !== number || isVacantPlace(view, place));
  return {
    key: JSON.stringify([selection, capabilities, type, place, number]),
    name,
    type,
    needs,
    members: () => (isRemoved() ? [] : selector.forTask(selection, capabilities)),
    removal: () => (isRemoved() ? new UndeliverableError(name, "it was removed") : undefined),
    statusOf(agent) {
      if (state[agent] !== ACTIVE || presence[agent] === ABSENT) return "down";
      if (!selector.isRoutable(agent, needs)) return "down";
      return presence[agent] === PRESENT ? "up" : "unconfirmed";
    },
    // If a node does not answer, its agents stay as they were last listed.
    refresh: () => void (isRemoved() || selector.refresh(selection)?.catch(() => {})),
  };
}

/** The row of the agent or cluster that a selection names, or within which it names a role; −1 for any other. */
function placeOf(topology: Topology, name: string): number {
  if (typeof name !== "string") return -1;
  const row = indexOfAddress(topology, name);
  return row >= 0 || topology.tree === undefined
    ? row
    : indexOfAddress(topology, name.split("/")[0]);
}

/** The action of a task that is a call; otherwise empty. */
function typeOf(task: unknown): string {
  if (!isCall(task)) return "";
  const action = actionOf(task) === HEADER_VERB ? task[3] : actionOf(task);
  return typeof action === "string" ? action : "";
}

/** The facts about agents, from their registry rows. */
export function agentFacts({ thread, forecasts }: OperationPorts): AgentFacts {
  const { registry, topology } = thread.view;
  return {
    // A fixed agent keeps its history when it restarts, because a crash is a failure.
    generationOf: (agent) =>
      isNamedRow(topology, agent) ? registry.generation[agent] : thread.departures.numberOf(agent),
    departures: thread.departures,
    isPerson: (agent) => isPerson(registry, agent),
    messagesOf: (agent) => outstandingWork(registry, agent),
    messageMs: (agent) => registry.processingMs[agent],
    turnSinceMs: (agent) => registry.currentSinceMs[agent],
    measuredMs: (agent) => forecasts.measuredMs(agent),
  };
}

/** The predictions for one task. */
export function predictionsOf(
  { thread, forecasts }: OperationPorts,
  task: unknown,
): Pick<TaskRequest, "predictMs" | "weightAt"> {
  const { registry, topology } = thread.view;
  const weightAt = (agent: number): number => forecasts.weightFor(agent, task) || 1;
  return {
    weightAt,
    predictMs(agent, q) {
      // The time of a named agent's other actions says nothing about this one.
      if (isNamedRow(topology, agent) && !isPerson(registry, agent)) return undefined;
      return forecasts.leadMs(agent, q, weightAt(agent), thread.nowMs);
    },
  };
}
