/**
 * The runbook for one named agent, device or service. It only reads and proposes commands, and none of them touches the
 * agent's neighbours.
 *
 *   1 can work reach it?   2 is it up, and does it finish its work?   3 follow-up
 */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { kindOfName } from "../../base/api/named/name.ts";
import type { Why } from "../../base/api/services/why-api.ts";
import { parseChildAddress } from "../../base/coordination/topology/child-address.ts";
import { formatDuration } from "../terminal/format.ts";
import { shownAddress, typedAddress } from "../terminal/names.ts";
import { circuitLine, frozenLine } from "./barriers.ts";
import { type Concern, concernsOf } from "./concerns.ts";
import { checkNativeCall, type Finding, type Proposal, thawOf } from "./incident-runbook.ts";

/** The titles of the first two steps. */
export const REACHED = "1 Can work reach it?";
/** See {@link REACHED}. */
export const WORKS = "2 Does it work?";
/** The start of what a call waits for when its node's code is too old. */
const AWAITS_UPGRADE = "a node whose kinds have ";

/**
 * Runs the runbook for `name`. Throws UnknownActorError if there is no such agent.
 *
 * With `--yes`, an agent that is quarantined or stopped is healed, and one that is stuck or keeps failing is routed
 * around. One that is unreachable is not: it gets no work anyway, and a route would keep it out of use after its return.
 */
export async function* walkAgentRunbook(mesh: Mesh, name: string): AsyncGenerator<Finding> {
  const [row] = await mesh.listAgents({ within: name });
  const places = ["all", name, row?.sectorId, row?.clusterId];
  const frozen = (mesh.status().frozen ?? []).filter(({ scope }) => places.includes(scope));
  if (frozen.length > 0) {
    const proposals = frozen.map(thawOf);
    yield { step: REACHED, state: "attention", found: frozen.map(frozenLine), proposals };
    return;
  }
  const absent = row === undefined && (await mesh.named?.absentDevices())?.includes(name) === true;
  if (absent) {
    const found = [
      `${shownAddress(name)} is enrolled, and offline for longer than idleMs or since the start`,
    ];
    yield { step: REACHED, state: "critical", found, decide: [checkRemote(name)] };
    return;
  }
  yield checkReachable(mesh, await mesh.why(name));
  const why = await mesh.why(name);
  const mismatch = await codeMismatchOf(mesh, why);
  if (mismatch !== undefined) {
    const found = [`${shownAddress(name)} ${mismatch}`];
    const decide = ["which code to deploy: a restart or a route does not help"];
    yield { step: WORKS, state: "critical", found, decide };
    return;
  }
  yield checkWork(mesh, why, (await concernsOf(mesh, name))[0]);
  yield await followUp(mesh, name);
}

/** Whether the worker and the breaker of an agent let work through. */
export function checkReachable(mesh: Mesh, why: Why): Finding {
  const { address, worker, workerAnswers, blockedBy } = why;
  const nativeCall = checkNativeCall(mesh, worker, REACHED);
  if (nativeCall !== undefined) return nativeCall;
  // A child has no circuit breaker.
  const circuit = parseChildAddress(mesh.topology, address)
    ? undefined
    : mesh.circuits.state(address);
  const isOpen = circuit !== undefined && circuit.state !== "CLOSED";
  const found = [workerAnswers ? `${worker} answers` : `${worker} does NOT answer`];
  if (blockedBy !== undefined)
    found.push(
      `${worker} is blocked by ${shownAddress(blockedBy.address)} for ${formatDuration(blockedBy.sinceMs)}`,
    );
  if (isOpen) found.push(circuitLine(circuit));
  const decide = isOpen
    ? [`whether its cause is gone: circuits reset ${typedAddress(circuit.target)}`]
    : [];
  if (workerAnswers) return { step: REACHED, state: isOpen ? "attention" : "ok", found, decide };
  const proposals = [proposal("heal", { target: worker }, "a successor takes over its agents")];
  return { step: REACHED, state: "critical", found, proposals, decide };
}

/** Why the deployed code cannot serve the agent, as after a rollback past a migration; undefined if it can. */
async function codeMismatchOf(mesh: Mesh, why: Why): Promise<string | undefined> {
  const { address, worker, workerAnswers, current, unreadableState } = why;
  if (current?.waitsFor?.startsWith(AWAITS_UPGRADE))
    return `is blocked: it waits for ${current.waitsFor}`;
  const kind = mesh.named?.kinds.find(({ name }) => name === kindOfName(address));
  if (kind === undefined || kind.remote || !workerAnswers) return undefined;
  // An inspection has `stored` only while the state is not loaded.
  const stored = (await mesh.inspect(address)).named?.stored;
  if (stored === undefined) return undefined;
  const fault = "cannot be loaded (MESH_STATE_UNREADABLE)";
  // Another node may run newer code than this one.
  if (stored.version > kind.version && /^worker-\d+$/.test(worker))
    return `${fault}: its stored state has version ${stored.version}, and the kind has version ${kind.version}`;
  return unreadableState && `${fault}: ${unreadableState}`;
}

/** What to do about an agent, given its concern. */
export function checkWork(mesh: Mesh, why: Why, concern: Concern | undefined): Finding {
  const { address: name, current, unloaded, health } = why;
  if (concern === undefined) {
    const state = unloaded ? "unloaded; its next call activates it" : (health?.downReason ?? "up");
    const found = [`${shownAddress(name)} is ${state}`];
    return { step: WORKS, state: health?.downReason ? "attention" : "ok", found };
  }
  const found = [`${shownAddress(name)} ${concern.what}`];
  if (current?.waitsFor !== undefined) found.push(`it waits for ${current.waitsFor}`);
  const cause = `the cause: why ${typedAddress(name)}`;
  switch (concern.problem) {
    case "unreachable":
      return { step: WORKS, state: "critical", found, decide: [checkRemote(name)] };
    case "failed": {
      const proposals = [proposal("heal", { target: name }, "it is restarted with its state")];
      return { step: WORKS, state: "critical", found, proposals };
    }
    case "stuck":
    case "failing": {
      const decide = [cause, `when it is fixed: route allow ${typedAddress(name)}`];
      return { step: WORKS, state: "critical", found, proposals: isolation(mesh, concern), decide };
    }
    case "paused":
    case "slow":
      return { step: WORKS, state: "attention", found, decide: [cause] };
  }
}

function isolation(mesh: Mesh, { address: name, isAvoided }: Concern): Proposal[] {
  const proposals: Proposal[] = [];
  const avoid = { action: "avoid", target: name, reason: "incident" };
  if (!isAvoided)
    proposals.push(proposal("route", avoid, "operations and tasks go to other agents"));
  if (mesh.tasks.list().some(({ agent, overdue }) => overdue && agent === name))
    proposals.push({
      ...proposal("reassign", { agents: [name] }, "only if its task may run twice"),
      person: true,
    });
  return proposals;
}

async function followUp(mesh: Mesh, name: string): Promise<Finding> {
  const { workerAnswers, health } = await mesh.why(name);
  const [concern] = await concernsOf(mesh, name);
  const circuit = mesh.circuits.state(name);
  const isOpen = circuit.state !== "CLOSED";
  const isWell = workerAnswers && !health?.downReason && concern === undefined && !isOpen;
  const found = [
    ...(isOpen ? [circuitLine(circuit)] : []),
    isWell ? "the agent is healthy" : "not resolved: run the runbook again in a minute",
  ];
  return { step: "3 Afterwards", state: isWell ? "ok" : "attention", found };
}

function checkRemote(name: string): string {
  return `check the process, power and network of ${shownAddress(name)}; the mesh uses it again once it answers`;
}

/** A command that `--yes` runs. */
export function proposal(command: string, args: Proposal["args"], why: string): Proposal {
  return { command, args, why, person: false };
}
