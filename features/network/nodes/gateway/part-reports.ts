import type { ThreadContext } from "../../../../actors/thread/context.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { entryMemory, entryRoom } from "../../../../mailbox/journal-entry.ts";
import { REPORT_PLANNED_F64, REPORT_TAKEN_F64 } from "../../../../mailbox/operation-frame.ts";
import type { FrameMemory } from "../../../../mailbox/ring.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import type { ScatterGather } from "../../../../operations/orchestrator/scatter-gather.ts";
import { NodeKind, type NodeMessage } from "../transport/node-message.ts";
import { wordsOf } from "./operation-records.ts";
import type { RemoteOutcomes } from "./remote-outcomes.ts";
import type { Sent } from "./sent-operation.ts";

/** Delay before resending a part that a node could not accept yet, ms. */
const AGAIN_MS = 50;

/** Counts what other nodes report about their parts of this node's operations. */
export class PartReports {
  readonly #thread: ThreadContext;
  readonly #gathers: ScatterGather;
  readonly #sent: ReadonlyMap<number, Sent>;
  readonly #outcomes: RemoteOutcomes;
  readonly #wire = new PayloadCodec();

  /** `sent` has the open operations by number. */
  constructor(
    thread: ThreadContext,
    gathers: ScatterGather,
    sent: ReadonlyMap<number, Sent>,
    outcomes: RemoteOutcomes,
  ) {
    this.#thread = thread;
    this.#gathers = gathers;
    this.#sent = sent;
    this.#outcomes = outcomes;
  }

  /** Handles a report, or returns false for any other message. `offsetMs` is the node's clock minus ours. */
  receive(node: string, message: NodeMessage, offsetMs: number): boolean {
    switch (message[0]) {
      case NodeKind.REPORT:
        this.#report(node, message[1], message[2], message[3], offsetMs);
        return true;
      case NodeKind.VALUE:
        this.#gathers.onResponse(
          message[2],
          message[1],
          message[3],
          this.#wire.decodeBytes(message[4]),
        );
        return true;
      case NodeKind.CONFIRMED:
        this.#confirmed(node, message[1], message[2]);
        return true;
      case NodeKind.PROGRESS:
        if (this.#expects(node, message[1], message[2]))
          this.#gathers.onRemoteProgress(message[1], message[2], wordsOf(message[3]), message[4]);
        return true;
      case NodeKind.UNTAKEN:
        this.#untaken(node, message[1], message[2]);
        return true;
      default:
        return false;
    }
  }

  #untaken(node: string, operation: number, sectors: readonly number[]): void {
    const { wheel, nowMs } = this.#thread;
    const again = (): void => {
      const sent = this.#sent.get(operation);
      for (const sector of sectors) {
        const share = sent?.gather.shares.get(sector);
        if (share === undefined || share.final || sent?.nodeOf.get(sector) !== node) continue;
        sent.nodeOf.delete(sector);
        this.#gathers.resend(sent.gather, share);
      }
    };
    wheel.schedule(nowMs + AGAIN_MS, { onTimer: again }, 0);
  }

  #confirmed(node: string, operation: number, sectors: readonly number[]): void {
    const sent = this.#sent.get(operation);
    if (sent === undefined) return;
    const { view, nowMs } = this.#thread;
    for (const sector of sectors) {
      if (sent.nodeOf.get(sector) !== node) continue;
      if (view.gates.confirm(sent.gather.gate, operation, sector, nowMs)) view.lanes.wakeAll();
    }
  }

  /** Notes that a node reports on a sector. False if that node no longer has the sector, so that its report is ignored. */
  #expects(node: string, operation: number, sector: number): boolean {
    const sent = this.#sent.get(operation);
    if (sent?.nodeOf.get(sector) !== node) return false;
    this.#outcomes.note(sent.gather, sector);
    return true;
  }

  #report(
    node: string,
    operation: number,
    sector: number,
    frame: Uint8Array,
    offsetMs: number,
  ): void {
    if (!this.#expects(node, operation, sector)) return;
    const memory = memoryOf(frame);
    const { doubles } = memory;
    Frame.setOperation(doubles, 0, operation);
    const createdMs = Frame.createdMs(doubles, 0);
    if (createdMs !== 0) Frame.setCreatedMs(doubles, 0, createdMs - offsetMs);
    for (const field of [REPORT_PLANNED_F64, REPORT_TAKEN_F64])
      if (doubles[field] !== 0) doubles[field] -= offsetMs;
    this.#gathers.countReport(memory, 0);
  }
}

/** A frame's bytes in memory of their own, from word 0. */
export function memoryOf(frame: Uint8Array): FrameMemory {
  const memory = entryMemory(new ArrayBuffer(entryRoom(frame.length)));
  memory.bytes.set(frame);
  return memory;
}
