import { inspect } from "node:util";
import { mainSenders } from "../../actors/inspection/mailbox-senders.ts";
import { MAX_STATE_TEXT, printed, printedMessage } from "../../actors/inspection/printed.ts";
import { childrenOf } from "../../actors/inspection/restarts.ts";
import { memberCount, membersPage } from "../../actors/inspection/state-pages.ts";
import { GATEWAY_IDS } from "../../actors/messaging/gateway.ts";
import { outsideAsk } from "../../actors/messaging/inbox.ts";
import type {
  InspectReply,
  Look,
  MoveRequest,
  Request,
  StartTell,
} from "../../actors/thread/control-requests.ts";
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import type { BrowseQuery } from "../../base/api/named/browse.ts";
import { BY_OPERATOR } from "../../base/api/services/incident-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { OFFLINE, staysDown } from "../../base/coordination/registry/agent-state.ts";
import { rowOfRef } from "../../base/coordination/registry/child-ref.ts";
import { addressOf } from "../../base/coordination/topology/address.ts";
import {
  clusterOf,
  isNamedRow,
  kindOf,
  sectorOf,
  type Topology,
} from "../../base/coordination/topology/topology.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { EMPTY } from "../../mailbox/mailboxes.ts";
import type { MessageEntry } from "../../mailbox/overflow-store.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import { backupCoordinator } from "../../supervisors/backup-coordinator.ts";
import { RepairHandler } from "../../supervisors/healing/repair-handler.ts";
import { operatorRestarts } from "../../supervisors/operator-restarts.ts";
import { searchStates } from "../inspection/state-search.ts";
import type { ThreadComponents } from "./thread-components.ts";

/** Longest text of a message that is shown. */
const MAX_MESSAGE_TEXT = 1024;

/** Agents may only watch, unwatch and abort their own asks; all other requests must come from main. */
function isOwnBusiness(request: Request, asker: number, topology: Topology): boolean {
  if (request.verb === "abort") return true;
  if (request.verb !== "watch" && request.verb !== "unwatch") return false;
  const watcher = rowOfRef(topology, request.watcher);
  // A member ends its watches as it leaves.
  if (watcher === topology.tree?.members?.formerRow) return true;
  // Between nodes, a child's request has the agent that the child belongs to as its sender.
  return watcher === asker || (watcher >= topology.spawnBase && asker < topology.agents);
}

/** Carries out the CONTROL frame at `word`. */
export type ControlHandler = (ring: FrameMemory, word: number) => void;

/** Carries out CONTROL requests; they travel on the urgent lane and are answered at once, between turns. */
export function controlHandler(components: ThreadComponents): ControlHandler {
  const { thread, hooks, cells, payloadReader, inbox, outbox, aborts } = components;
  const { lifecycle, turnRunner, deathWatch, checkpoints, resourceSnapshots } = components;
  const { supervisionTree, roles, heartbeats, sectorCoordinator } = components;
  const { view, ports } = thread;
  const repairHandler = new RepairHandler(components);
  const restart = operatorRestarts(components);
  const assumeBackup = backupCoordinator(components);

  function execute(target: number, request: Request, asker: number): unknown {
    switch (request.verb) {
      case "watch":
      case "unwatch":
        return deathWatch.onRequest(request, asker);
      case "abort":
        return aborts.receive(asker, target, request);
      case "load-devices":
        return hooks.devices?.load(request) ?? {};
      case "withdraw-from-devices":
        return hooks.devices?.withdraw(request) ?? {};
      case "list-unreached":
        return hooks.devices?.listUnreached(request);
      case "list-named":
      case "sync-index":
      case "check-access":
      case "watch-reads":
      case "watch-lists":
      case "result-part":
      case "check-import":
      case "inspect-named":
      case "count-calls":
      case "flush-named":
        return hooks.named?.onControl(request, target);
      case "stop-named":
      case "release-calls":
      case "inherit-tier":
        hooks.named?.onControl(request, target);
        return {};
      case "renew":
        return deathWatch.renew(request.thread);
      case "renew-sectors":
        return deathWatch.renewSectors(request.sectors);
      case "deputise":
        return assumeBackup(request.thread);
      case "heal":
        return repairHandler.heal(request);
      case "share-context":
        return repairHandler.share(target);
      case "give-up":
        return { adopted: failOverCluster(target) };
      case "inspect":
        return {
          ...inspectAgent(target),
          ...defined({ senders: request.withSenders ? mainSenders(thread, target) : undefined }),
          ...defined({ held: inbox.embargoed.countFor(target) || undefined }),
        };
      case "browse":
        return browse(target, request);
      case "search-states":
        return searchStates(components, request);
      case "tap":
        return components.taps.read(target, request);
      case "untap":
        return components.taps.close(request);
      case "count-unsaved":
        return { unsaved: countUnsaved(request.from, request.to) };
      case "restart":
      case "restart-keeping-state":
      case "undo-restart":
        return restart(request);
      case "join":
        return join(request.from, request.to);
      case "leave":
        for (let agent = request.from; agent < request.to; agent++) lifecycle.leave(agent);
        return {};
      case "enroll":
        return lifecycle.roster.enroll(target, request);
      case "start-member":
        return lifecycle.roster.start(target);
      case "dismiss":
        return lifecycle.roster.dismiss(target, request.ref);
      case "move-in":
        return adoptAgents(request);
      case "delivered":
        lifecycle.arrivals.end(request.sector, request.arrival);
        return {};
      case "start-tells":
        return { tells: startTellsOf(request.from, request.to) };
      case "waiting-events":
        return {
          hasEvents:
            outbox.posts.hasEventsOf(request.from, request.to) ||
            (request.withHooks && components.stopHooks.deferred > 0),
        };
      case "forwarding":
        return inbox.closed.progress;
      case "send-queued":
        return outbox.sendQueuedOf(request.sector, request.rows);
      case "move-out":
        sectorCoordinator.leave(sectorOf(view.topology, request.from));
        if (request.isLost) inbox.closed.dropOvertaken(request.from, request.to);
        for (let agent = request.from; agent < request.to; agent++) lifecycle.leave(agent, OFFLINE);
        inbox.embargoed.forward(request.from, request.to);
        hooks.named?.release(sectorOf(view.topology, request.from));
        return {};
      case "states":
        if (request.isLast) halt(request.from, request.to);
        return {
          states: checkpoints.statesOf(request.from, request.to),
          ...(request.isLast &&
            hooks.named && { names: hooks.named.namesIn(request.from, request.to) }),
        };
      case "adopt":
        hooks.named?.expect(request.from, request.to, request.names ?? []);
        return checkpoints.adoptStates(request.from, request.to, request.states);
      case "withdraw":
        return withdraw(target, new Set(request.asks));
      case "pause":
        return { suspended: countSuspended(request.from, request.to) };
      case "resume":
        thread.thawedMs = thread.nowMs;
        for (let agent = request.from; agent < request.to; agent++) turnRunner.wake(agent);
        return {};
      case "sync-frozen":
        return { suspended: syncFrozen(request.name) };
      case "look":
        return callReadOnlyHook(target, request.look);
      case "count-suspects":
        return { held: thread.heldSuspects };
      case "clock":
        return { reading: thread.remotes.clocks.reading(target) ?? null };
      case "disable":
        view.registry.capabilitiesLow[target] &= ~request.low;
        view.registry.capabilitiesHigh[target] &= ~request.high;
        return { disabled: true };
      case "kill":
        return kill(target);
      case "quarantine":
        return supervisionTree.quarantine(target, request.reason, request.failure);
      default:
        request satisfies never;
        throw new Error(`unknown request ${inspect(request)}`);
    }
  }

  /** Killing a role removes only its holder; another one takes over. */
  function kill(target: number): { killed: string } {
    const { topology } = view;
    const kind = kindOf(topology, target);
    if (kind === "lead") roles.loseLead(clusterOf(topology, target), BY_OPERATOR);
    else if (kind === "coordinator") roles.loseCoordinator(sectorOf(topology, target), BY_OPERATOR);
    else supervisionTree.kill(target);
    return { killed: addressOf(topology, target) };
  }

  /** Has another lead of the sector adopt the cluster, at the request of the breakers or an operator. */
  function failOverCluster(lead: number): boolean {
    const cluster = clusterOf(view.topology, lead);
    return view.roleTable.adopterOf(cluster) >= 0 || roles.adopt(cluster, "given up on request");
  }

  /** Only suspended turns can be open here, because requests are handled between turns. */
  /** Pauses or resumes a named agent, as the list of frozen names says. Returns 1 if its turn is awaiting something. */
  function syncFrozen(name: string): number {
    const row = view.names?.rowOf(name) ?? -1;
    if (row < 0) return 0;
    view.names?.frozen.markRow(view.routes, row, name);
    turnRunner.wake(row);
    return countSuspended(row, row + 1);
  }

  function countSuspended(from: number, to: number): number {
    let suspended = 0;
    for (let agent = from; agent < to; agent++) if (cells.cellOf(agent)?.busy === true) suspended++;
    return suspended;
  }

  /** Calls a read-only hook on the current state, between turns. */
  function callReadOnlyHook(
    agent: number,
    look: Look,
  ): { readonly found: unknown } | { readonly hookless: true } {
    const cell = cells.cellOf(agent);
    if (cell?.alive !== true) return { hookless: true };
    const { behavior, state } = cell;
    switch (look.hook) {
      case "branch":
        if (behavior.branch === undefined) return { hookless: true };
        return { found: behavior.branch(state, look.context, look.message) };
      case "resend":
        if (behavior.resend === undefined) return { hookless: true };
        return { found: behavior.resend(state, look.messageId) };
      case "provenance":
        if (behavior.provenance === undefined) return { hookless: true };
        return { found: behavior.provenance(state, look.value) };
      default:
        look satisfies never;
        throw new Error(`unknown hook ${inspect(look)}`);
    }
  }

  /** Withdraws these asks: removes them from the mailbox, and ends a turn that is handling one of them. */
  function withdraw(agent: number, asks: ReadonlySet<number>): unknown {
    const slot = cells.cellOf(agent)?.slot ?? 0;
    const running = slot === 0 ? 0 : outsideAsk(view, slot);
    inbox.withdraw(agent, new Set([...asks].filter((ask) => ask !== running)));
    if (!asks.has(running)) return { released: false };
    const ready = lifecycle.renew(agent);
    return ready === undefined ? { released: true } : ready.then(() => ({ released: true }));
  }

  function join(from: number, to: number): unknown {
    const starting: Promise<void>[] = [];
    for (let agent = from; agent < to; agent++) {
      const ready = lifecycle.join(agent);
      if (ready !== undefined) starting.push(ready);
    }
    return starting.length === 0 ? {} : Promise.all(starting).then(() => ({}));
  }

  /** Halts agents that move to another node. Their supervisors go too, with the restarts that they have delayed. */
  function halt(from: number, to: number): void {
    for (let agent = from; agent < to; agent++) lifecycle.stopper.halt(agent);
    supervisionTree.forgetLead(clusterOf(view.topology, from));
    supervisionTree.forgetCoordinator(sectorOf(view.topology, from));
  }

  /** Starts agents that another node, or no node, was running. With `states: "none"`, local snapshots are stale. */
  function adoptAgents({ from, to, states, holdSinceMs, arrival = 0 }: MoveRequest): unknown {
    const starting: Promise<void>[] = [];
    lifecycle.arrivals.begin(sectorOf(view.topology, from), arrival);
    if (states !== "cut") resourceSnapshots.forget(from, to);
    hooks.named?.adopt(sectorOf(view.topology, from), states !== "none", holdSinceMs);
    for (let agent = from; agent < to; agent++) {
      if (states === "none" && cells.cellOf(agent)?.alive !== true) checkpoints.forget(agent);
      // It was down on its previous node.
      if (states !== "cut" && staysDown(view.registry, agent)) {
        lifecycle.joinEnded(agent);
        continue;
      }
      const ready = states === "cut" ? lifecycle.begin(agent) : lifecycle.join(agent);
      if (ready !== undefined) starting.push(ready);
    }
    const begun = (): object => {
      heartbeats.refresh(clusterOf(view.topology, from));
      return {};
    };
    return starting.length === 0 ? begun() : Promise.all(starting).then(begun);
  }

  function startTellsOf(from: number, to: number): StartTell[] {
    const tells: StartTell[] = [];
    for (let agent = from; agent < to; agent++) {
      const cell = cells.cellOf(agent);
      if (cell === undefined) continue;
      for (const message of lifecycle.startTells.expectedOf(cell)) tells.push([agent, message]);
    }
    return tells;
  }

  function inspectAgent(agent: number): InspectReply {
    const cell = cells.cellOf(agent);
    const children = childrenOf(view, cells, agent, thread.plan.maxPayloadBytes / 4);
    const stashed = cell?.extras?.stash?.length || undefined;
    const head = thread.mailboxes.peek(agent);
    const clock = thread.remotes.clocks.reading(agent);
    const { waitsFor, waitedFor } = cell?.extras ?? {};
    const unreadableState = cell && hooks.named?.unreadableStateOf(cell);
    const isStored =
      cell?.alive !== true && checkpoints.has(agent) && !isNamedRow(view.topology, agent);
    return {
      state: printed(isStored ? checkpoints.snapshotOf(agent) : cell?.state, MAX_STATE_TEXT),
      ...(isStored && { isStored }),
      ...(cell !== undefined && cell.slot !== 0 && { message: messageIn(cell.slot) }),
      ...defined({ waitsFor, waitedFor, unreadableState, clock, children, stashed }),
      ...(head !== EMPTY && { head: messageIn(head) }),
      ...(hooks.named?.hasOnlyRepeats(agent) && { hasOnlyRepeats: true }),
    };
  }

  /** A wrong path is the user's mistake, and no failure of the request. */
  function browse(agent: number, { path = [], from }: BrowseQuery): unknown {
    const cell = cells.cellOf(agent);
    if (cell?.alive !== true) return {};
    try {
      return { page: membersPage(cell.state, path, from) };
    } catch (error) {
      if (error instanceof InvalidOptionError) return { invalid: error.message };
      throw error;
    }
  }

  function countUnsaved(from: number, to: number): number {
    let count = 0;
    for (let agent = from; agent < to; agent++) {
      const cell = cells.cellOf(agent);
      if (
        cell?.alive !== true ||
        cell.behavior.snapshot !== undefined ||
        isNamedRow(view.topology, agent)
      )
        continue;
      const { state } = cell;
      // Stateless agents usually have `{}`.
      if (state != null && (state.constructor !== Object || memberCount(state) > 0)) count++;
    }
    return count;
  }

  function messageIn(entry: MessageEntry): string {
    return printedMessage(view, payloadReader, entry, MAX_MESSAGE_TEXT);
  }

  return function onControl(ring: FrameMemory, word: number): void {
    const target = Frame.target(ring.words, word);
    const asker = Frame.source(ring.words, word);
    const id = Frame.operation(ring.doubles, word);
    // Main tracks a request from another node, even if its asker's sector has since moved here.
    const receiver = id >= GATEWAY_IDS ? view.topology.orchestrator : asker;
    try {
      const request = payloadReader.decodeAt(ring.words, ring.bytes, word) as Request;
      if (asker !== view.topology.orchestrator && !isOwnBusiness(request, asker, view.topology))
        throw new Error(`the agent at ${asker} may not request ${request.verb}`);
      const answer = execute(target, request, asker);
      if (id === 0) return;
      if (answer instanceof Promise) {
        answer
          .catch((error: unknown) => ({ error: String(error) }))
          .then((value) => {
            outbox.posts.replyControl(target, receiver, id, value);
            thread.nudge();
          });
      } else {
        outbox.posts.replyControl(target, receiver, id, answer);
      }
    } catch (error) {
      ports.log.error({ target, error: String(error) }, "a control request failed");
      if (id !== 0) outbox.posts.replyControl(target, receiver, id, { error: String(error) });
    }
  };
}
