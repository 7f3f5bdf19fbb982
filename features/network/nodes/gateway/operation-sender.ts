import type { ThreadContext } from "../../../../actors/thread/context.ts";
import { GateState } from "../../../../actors/thread/wave-gate.ts";
import { OperationFlag } from "../../../../mailbox/operation-frame.ts";
import type { Gather, SectorShare } from "../../../../operations/orchestrator/gather.ts";
import {
  MAX_MESSAGE_BYTES,
  NodeKind,
  type NodeMessage,
  type SentAbout,
  type SentPlan,
  type ShareTuple,
  type TargetTuple,
} from "../transport/node-message.ts";
import type { NodeGateway } from "./node-gateway.ts";
import { bytesOf } from "./operation-records.ts";
import type { SectorMap } from "./sector-map.ts";
import { HERE, isJournaled, type Sent } from "./sent-operation.ts";

/** Size limit for the bitmaps in one message, bytes. */
const MAX_SHARE_BYTES = 256 * 1024;
/** Flags that apply only on the originating node. */
const LOCAL_FLAGS = OperationFlag.JOURNALED | OperationFlag.CARRIED;

/** Dependencies of {@link OperationSender}. */
export interface OperationSenderPorts {
  readonly thread: ThreadContext;
  readonly gateway: NodeGateway;
  readonly map: SectorMap;
  /** Whether the operation's parts may still leave this node. */
  readonly maySend: (gather: Gather) => boolean;
  /** Handles a message from this node to itself. */
  readonly receiveOwn: (message: NodeMessage) => void;
}

/** Writes the messages that carry this node's operations to other nodes: their parts, and the records to resume them. */
export class OperationSender {
  readonly #ports: OperationSenderPorts;
  /** Operations with something to send at the end of the cycle. */
  readonly #due = new Set<Sent>();
  /** Messages from this node to itself. */
  readonly #loopback: NodeMessage[] = [];

  constructor(ports: OperationSenderPorts) {
    this.#ports = ports;
  }

  /** Sends the operation's waiting parts at the end of the cycle, and makes sure that another node has its record. */
  flushSoon(sent: Sent): void {
    if (this.#due.size === 0) this.#soon(() => this.#flush());
    this.#due.add(sent);
  }

  /** Sends nothing more for an operation that has ended. */
  forget(sent: Sent): void {
    this.#due.delete(sent);
  }

  #soon(act: () => void): void {
    const { wheel, nowMs } = this.#ports.thread;
    wheel.schedule(nowMs, { onTimer: act }, 0);
  }

  #flush(): void {
    const due = [...this.#due];
    this.#due.clear();
    for (const sent of due) {
      this.announceSuccessor(sent);
      for (const [node, shares] of sent.waiting) this.#sendParts(sent, node, shares);
      sent.waiting.clear();
      if (sent.about === undefined || sent.keepers.size > sent.lostKeepers.size) continue;
      const keeper = this.#ports.map.anyNode;
      if (keeper !== undefined) this.#sendParts(sent, keeper, []);
    }
  }

  /** Tells the keepers of an adopted operation, once, that this node has resumed it. */
  announceSuccessor(sent: Sent): void {
    if (sent.adopted === undefined) return;
    const { from, operation, keepers, isOpen } = sent.adopted;
    sent.adopted = undefined;
    // The lost node may not have told every node about its gate.
    const gate = isOpen ? GateState.OPEN : GateState.FAILED;
    for (const node of [HERE, ...keepers]) {
      this.send(node, [NodeKind.SUCCESSOR, from, operation, sent.gather.operation]);
      this.send(node, [NodeKind.GATE, sent.gather.operation, gate]);
    }
  }

  /** A message to this node itself arrives in the next cycle, as if from another node. */
  send(node: string, message: NodeMessage): void {
    if (node !== HERE) {
      this.#ports.gateway.send(node, message);
      return;
    }
    if (this.#loopback.length === 0)
      this.#soon(() => {
        for (const each of this.#loopback.splice(0)) this.#ports.receiveOwn(each);
      });
    this.#loopback.push(message);
  }

  #payloadOf(sent: Sent): Uint8Array {
    if (sent.payload !== undefined) return sent.payload;
    const { payload, facts } = sent.gather.plan;
    const { codec } = this.#ports.thread;
    const length = codec.encodeKeyed([payload, facts]);
    sent.payload = codec.bytes.slice(0, length);
    return sent.payload;
  }

  #sendParts(sent: Sent, node: string, shares: readonly SectorShare[]): void {
    const { gather } = sent;
    const { plan, operation } = gather;
    if (!this.#ports.maySend(gather)) return;
    const gate = plan.threshold > 0 ? this.gateOf(gather) : GateState.OPEN;
    const payload = this.#payloadOf(sent);
    if (payload.length > MAX_MESSAGE_BYTES) {
      const { log } = this.#ports.thread.ports;
      log.error(
        { operation, bytes: payload.length, maxBytes: MAX_MESSAGE_BYTES },
        "an operation is too large to send to other nodes, so their agents do not get it; send a smaller payload",
      );
      return;
    }
    const words: SentPlan = {
      root: plan.root ?? null,
      createdMs: plan.createdMs,
      arrivalMs: plan.arrivalMs,
      closeMs: plan.closeMs,
      deadlineMs: plan.deadlineMs,
      readyBy: plan.readyBy,
      priority: plan.priority,
      flags: plan.flags & ~LOCAL_FLAGS,
      gated: gate !== GateState.OPEN,
      requiresLow: plan.requiresLow,
      requiresHigh: plan.requiresHigh,
      ...(isJournaled(plan) && { isCall: true }),
    };
    let bytes = 0;
    let some: ShareTuple[] = [];
    const send = (): void => {
      this.#ports.gateway.send(node, [NodeKind.OPERATION, operation, words, payload, some]);
      some = [];
      bytes = 0;
    };
    for (const { sector, map, maps, carried } of shares) {
      const { epoch } = this.#ports.map.hostOf(sector);
      some.push([sector, epoch, bytesOf(map), carried ? bytesOf(maps) : null]);
      bytes += map.byteLength + (carried ? maps.byteLength : 0);
      if (bytes > MAX_SHARE_BYTES) send();
    }
    if (some.length > 0 || shares.length === 0) send();
    this.#sendRecord(sent, node);
    if (gate === GateState.FAILED) this.#ports.gateway.send(node, [NodeKind.GATE, operation, gate]);
  }

  /** Sends a node, once, the remaining data that it would need to resume the operation. */
  #sendRecord({ gather, about, keepers, lostKeepers }: Sent, node: string): void {
    if (about === undefined || (keepers.has(node) && !lostKeepers.delete(node))) return;
    keepers.add(node);
    const { operation, plan, shares } = gather;
    const fullAbout: SentAbout = {
      ...about,
      messageId: plan.facts.messageId,
      isJournaled: isJournaled(plan),
    };
    let bytes = 0;
    let targets: TargetTuple[] = [];
    const send = (): void => {
      this.#ports.gateway.send(node, [NodeKind.RECORD, operation, fullAbout, targets]);
      targets = [];
      bytes = 0;
    };
    for (const { sector, map, selected, agents } of shares.values()) {
      const isAll = selected === agents;
      targets.push([sector, isAll ? null : bytesOf(map)]);
      if (!isAll) bytes += map.byteLength;
      if (bytes > MAX_SHARE_BYTES) send();
    }
    if (targets.length > 0) send();
  }

  /** The `GateState` of the operation's confirmation gate. */
  gateOf({ gate, operation }: Gather): number {
    return this.#ports.thread.view.gates.state(gate, operation);
  }

  /** Sends to the nodes that have a part or a record of the operation. */
  tellAll({ nodeOf, keepers, isAdopted }: Sent, message: NodeMessage): void {
    const nodes = new Set([...nodeOf.values(), ...keepers]);
    if (isAdopted) nodes.add(HERE);
    for (const node of nodes) this.send(node, message);
  }
}
