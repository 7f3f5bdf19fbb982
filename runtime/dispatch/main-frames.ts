import { readReceipts } from "../../actors/messaging/ack-batcher.ts";
import { readResponses } from "../../actors/sending/packed-responses.ts";
import { attempt } from "../../coordination/primitives/values.ts";
import { FrameKind, frameTrinary } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import { agentInConflict } from "../../supervisors/conflicts/conflict-reporter.ts";
import type { Dispatcher } from "./dispatcher.ts";

/** Hands such a frame on to main; false for one of another kind. */
export function tellMain(
  dispatcher: Dispatcher,
  kind: number,
  ring: FrameMemory,
  word: number,
): boolean {
  const { payloadReader, ports } = dispatcher;
  const { gateway } = dispatcher.hooks;
  const { sink } = ports;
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
      if (Frame.source(words, word) === dispatcher.view.topology.orchestrator) {
        readResponses(ring, word, dispatcher.thread.codec, (agent, answer) =>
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
