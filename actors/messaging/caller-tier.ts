import { isNamedRow } from "../../coordination/topology/topology.ts";
import { FrameFlag, FrameKind } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { takesCalls } from "../sending/call-targets.ts";
import type { ThreadView } from "../thread/memory.ts";

/**
 * The `release` field of the message in `slot` when it leaves for another node. That node does not know the tiers of
 * this one's agents (see `named/admission/row-reserve.ts`), so an agent's awaited call carries its tier there, plus 1.
 */
export function releaseWithTier({ custody, topology, names }: ThreadView, slot: number): number {
  const { words, doubles } = custody;
  const at = slot + SLOT_FRAME;
  const source = Frame.source(words, at);
  const release = Frame.release(doubles, at);
  const isAgentsCall =
    isNamedRow(topology, source) && takesCalls(topology, Frame.target(words, at));
  if (release !== 0 || names === undefined || !isAgentsCall || !mayHaveTier(words, at))
    return release;
  return names.tierOf(source) + 1;
}

/** The tier of the agent on another node that awaits the call in `slot`; −1 for any other call. */
export function remoteTierOf({ custody }: ThreadView, slot: number): number {
  const at = slot + SLOT_FRAME;
  return mayHaveTier(custody.words, at) ? Frame.release(custody.doubles, at) - 1 : -1;
}

function mayHaveTier(words: Int32Array, at: number): boolean {
  return Frame.kind(words, at) === FrameKind.ASK && !Frame.has(words, at, FrameFlag.NUMBER);
}
