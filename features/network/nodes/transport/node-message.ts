/**
 * The protocol between nodes. Messages are tuples, without field names. Times are in ms of the sender's clock, and are
 * converted on arrival. Payloads are self-describing msgpack: see `mailbox/values/self-describing-codec.ts`.
 */

import type { OperationTimes } from "../../../../actors/thread/wave-gate.ts";
import { FRAME_BYTES, FrameFlag } from "../../../../mailbox/frame.ts";
import type { GatherAbout } from "../../../../operations/orchestrator/gather-ports.ts";

/** The first element of each tuple. */
export const NodeKind = {
  /** A block of messages for the receiver's agents; see `message-block.ts`. */
  MESSAGES: 1,
  /** These messages are finished: handled, expired or dead-lettered. */
  DONE: 2,
  /** These messages are returned, because the node that got them does not hold their sectors. */
  BACK: 3,
  /** An agent's reply to an ASK or a control request. */
  ANSWER: 4,
  /** Parts of an operation for the receiver's sectors. */
  OPERATION: 5,
  /** A sector's report on its part of an operation. */
  REPORT: 6,
  /** One agent's answer to an operation. */
  VALUE: 7,
  /** Sectors that have confirmed receipt of their part of an operation that waits for confirmations (a wave). */
  CONFIRMED: 8,
  /** The state of a wave's gate: open once enough sectors have confirmed, or else failed or cancelled. */
  GATE: 9,
  /** An operation has ended, even if some sectors have not reported. */
  OVER: 10,
  /** Status gossip. */
  GOSSIP: 11,
  /** An RPC request. */
  REQUEST: 12,
  /** An RPC response. */
  RESPONSE: 13,
  /** The sender's state of an agent that it ran during a split brain, and that the receiver now has. */
  DIVERGED: 14,
  /** The remaining data needed to resume an operation if the sender is lost. */
  RECORD: 15,
  /** The sender takes over an operation of a lost node. */
  SUCCESSOR: 16,
  /** The sender's progress on one sector's part of an operation, sent to the node that has taken the operation over. */
  PROGRESS: 17,
  /** Parts that the sender cannot accept yet, because their sectors are still moving to it. */
  UNTAKEN: 18,
  /** The T of an operation has moved with the wall clock. */
  TIMES: 19,
  /** An operation is cancelled, and the sender awaits the final reports. */
  WITHDRAWN: 20,
} as const;

/**
 * Maximum size of one protocol message, bytes. A network frame is filled to half of the server's limit, so the last
 * message must fit into the other half. A value can be many times larger between nodes than between threads, because
 * its object keys are spelled out.
 */
export const MAX_MESSAGE_BYTES: number = 400 * 1024;

/** The frame flags that keep their meaning on another node. */
export const CARRIED: number =
  FrameFlag.NOTHING | FrameFlag.NUMBER | FrameFlag.VOLATILE | FrameFlag.PROBE | FrameFlag.TASK;

/** One sector's part: the addressed agents, and their progress if the part was started elsewhere. */
export type ShareTuple = readonly [
  sector: number,
  epoch: number,
  map: Uint8Array,
  maps: Uint8Array | null,
];

/** The parameters of an operation. Times are converted to the receiver's clock. */
export interface SentPlan extends OperationTimes {
  readonly root: number | null;
  readonly createdMs: number;
  readonly readyBy: number;
  readonly priority: number;
  readonly flags: number;
  /** Agents wait until the sender reports that enough sectors have confirmed. */
  readonly gated: boolean;
  /** The operation is journaled. The receiver journals its agents' outcomes, and reports only committed ones. */
  readonly isCall?: boolean;
  readonly requiresLow: number;
  readonly requiresHigh: number;
}

/** What a node needs, beyond the plan, to resume an operation. */
export interface SentAbout extends GatherAbout {
  readonly messageId: string;
  /** The originating node journals the operation and the outcomes of its own agents. */
  readonly isJournaled: boolean;
}

/** The agents that an operation addresses in a sector: a bitmap, or null for all. */
export type TargetTuple = readonly [sector: number, map: Uint8Array | null];

export type NodeMessage =
  | readonly [tag: typeof NodeKind.MESSAGES, block: Uint8Array]
  /** The first and last id of each range. */
  | readonly [tag: typeof NodeKind.DONE, runs: readonly number[]]
  | readonly [tag: typeof NodeKind.BACK, ids: readonly number[]]
  | readonly [
      tag: typeof NodeKind.ANSWER,
      id: number,
      trinary: number,
      flags: number,
      value: Uint8Array,
    ]
  | readonly [
      tag: typeof NodeKind.OPERATION,
      operation: number,
      plan: SentPlan,
      payload: Uint8Array,
      shares: readonly ShareTuple[],
    ]
  | readonly [tag: typeof NodeKind.REPORT, operation: number, sector: number, frame: Uint8Array]
  | readonly [
      tag: typeof NodeKind.VALUE,
      operation: number,
      agent: number,
      trinary: number,
      value: Uint8Array,
    ]
  | readonly [tag: typeof NodeKind.CONFIRMED, operation: number, sectors: readonly number[]]
  | readonly [tag: typeof NodeKind.GATE, operation: number, state: number]
  | readonly [tag: typeof NodeKind.TIMES, operation: number, times: OperationTimes]
  | readonly [tag: typeof NodeKind.WITHDRAWN, operation: number]
  | readonly [tag: typeof NodeKind.OVER, operation: number, isAborted?: boolean]
  | readonly [tag: typeof NodeKind.GOSSIP, gossip: Uint8Array]
  | readonly [tag: typeof NodeKind.REQUEST, id: number, call: string, args: Uint8Array]
  | readonly [
      tag: typeof NodeKind.RESPONSE,
      id: number,
      error: readonly [code: string, text: string] | null,
      value: Uint8Array | null,
      totalBytes: number,
    ]
  | readonly [tag: typeof NodeKind.DIVERGED, agent: number, state: Uint8Array]
  | readonly [
      tag: typeof NodeKind.RECORD,
      operation: number,
      about: SentAbout,
      targets: readonly TargetTuple[],
    ]
  | readonly [tag: typeof NodeKind.SUCCESSOR, from: string, operation: number, number: number]
  | readonly [
      tag: typeof NodeKind.PROGRESS,
      operation: number,
      sector: number,
      maps: Uint8Array,
      final: boolean,
    ]
  | readonly [tag: typeof NodeKind.UNTAKEN, operation: number, sectors: readonly number[]];

/** Approximate wire size, bytes. Not for a block of messages, which has its own length. */
export function sizeOf(message: NodeMessage): number {
  switch (message[0]) {
    case NodeKind.OPERATION:
      return message[3].length + message[4].reduce((sum, [, , map]) => sum + 8 * map.length, 0);
    case NodeKind.REPORT:
    case NodeKind.PROGRESS:
      return message[3].length;
    case NodeKind.RECORD:
      return message[3].reduce((sum, [, map]) => sum + 8 + (map?.length ?? 0), FRAME_BYTES);
    case NodeKind.GOSSIP:
      return message[1].length;
    case NodeKind.ANSWER:
    case NodeKind.VALUE:
      return FRAME_BYTES + message[4].length;
    case NodeKind.DIVERGED:
      return FRAME_BYTES + message[2].length;
    case NodeKind.REQUEST:
    case NodeKind.RESPONSE:
      return FRAME_BYTES + (message[3]?.length ?? 0);
    default:
      return FRAME_BYTES;
  }
}

/** The node name in a link key such as `node.two 1f3a`. */
export function nameOf(node: string): string {
  return node.slice(node.indexOf(".") + 1, node.lastIndexOf(" "));
}
