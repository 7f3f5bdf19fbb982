import { readReceipts } from "../../actors/messaging/ack-batcher.ts";
import { readResponses } from "../../actors/sending/packed-responses.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { FrameKind, frameTrinary } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import { agentInConflict } from "../../supervisors/conflicts/conflict-reporter.ts";
import type { ThreadComponents } from "./thread-components.ts";

/** Passes on a frame that only main reads, such as a report or a dead letter. Returns false for any other kind. */
export function tellMain(
  { thread, hooks, payloadReader }: Pick<ThreadComponents, "thread" | "hooks" | "payloadReader">,
  kind: number,
  ring: FrameMemory,
  word: number,
): boolean {
  const { gateway } = hooks;
  const { sink } = thread.ports;
  const { words, doubles, bytes } = ring;
  switch (kind) {
    case FrameKind.ACK:
      sink?.onReport(ring, word);
      return true;
    case FrameKind.RECEIPTS:
      if (gateway !== undefined) readReceipts(ring, word, gateway);
      return true;
    case FrameKind.RESPONSE: {
      const operation = Frame.operation(doubles, word);
      if (Frame.source(words, word) === thread.view.topology.orchestrator) {
        readResponses(ring, word, thread.codec, (agent, answer) =>
          sink?.onResponse(agent, operation, 1, answer),
        );
        return true;
      }
      const value = payloadReader.decodeAt(words, bytes, word);
      const trinary = frameTrinary(Frame.type(words, word));
      sink?.onResponse(Frame.source(words, word), operation, trinary, value);
      return true;
    }
    case FrameKind.INCIDENT:
      sink?.onIncidents(payloadReader.decodeAt(words, bytes, word) as readonly unknown[]);
      return true;
    case FrameKind.CONFLICT: {
      const report = payloadReader.decodeAt(words, bytes, word);
      sink?.onConflict(agentInConflict(report, Frame.source(words, word)), report);
      return true;
    }
    case FrameKind.EVENT:
      sink?.onEvent?.(ring, word);
      return true;
    case FrameKind.DELEGATION: {
      const request = payloadReader.decodeAt(words, bytes, word);
      sink?.onDelegation?.(Frame.source(words, word), Frame.operation(doubles, word), request);
      return true;
    }
    case FrameKind.DEAD_LETTER: {
      // A dead letter may be dead because it cannot be decoded.
      const message = attempt(() => payloadReader.decodeAt(words, bytes, word));
      sink?.onDeadLetter(words, doubles, word, message);
      return true;
    }
    default:
      return false;
  }
}
