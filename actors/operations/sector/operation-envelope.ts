import type { OperationEnvelope } from "../../../api/actor/context.ts";
import type { MeshMessage, Verb } from "../../../api/actor/message.ts";
import { addressOf } from "../../../coordination/topology/address.ts";
import { SLOT_FRAME } from "../../../mailbox/layout.ts";
import {
  DIGEST_WORDS,
  OPERATION_DIGEST,
  ROW_CONFIDENCE,
  ROW_LEAD,
  ROW_PROCESSING,
} from "../../../mailbox/operation-frame.ts";
import { wallOffsetMs } from "../../../platform/clock.ts";
import type { SharedPayloads } from "../../sending/shared-payloads.ts";
import { hexOf } from "../../sending/shared-payloads.ts";
import type { ThreadContext } from "../../thread/context.ts";
import type { SectorOperation } from "./sector-operation.ts";

/** One agent's envelope for an operation. Read it during the turn, because the frame may be freed afterwards. */
export class SectorOperationEnvelope implements OperationEnvelope {
  readonly id: string;
  readonly verb: Verb;
  readonly arrivalMs: number | undefined;
  readonly acting: boolean;
  readonly #thread: ThreadContext;
  readonly #payloads: SharedPayloads;
  readonly #part: SectorOperation;
  readonly #agent: number;

  constructor(
    thread: ThreadContext,
    payloads: SharedPayloads,
    part: SectorOperation,
    agent: number,
    acting: boolean,
  ) {
    const { custody } = thread.view;
    const facts = payloads.factsAt(custody.words, part.slot + SLOT_FRAME);
    this.id = facts.messageId;
    this.verb = facts.verb;
    this.arrivalMs = part.arrivalMs || undefined;
    this.acting = acting;
    this.#thread = thread;
    this.#payloads = payloads;
    this.#part = part;
    this.#agent = agent;
  }

  get localArrivalMs(): number | undefined {
    if (this.arrivalMs === undefined) return undefined;
    return this.#thread.remotes.clocks.toRemote(this.#agent, this.arrivalMs);
  }

  message(): MeshMessage {
    return messageFor(this.#thread, this.#payloads, this.#part, this.#agent);
  }
}

function messageFor(
  thread: ThreadContext,
  payloads: SharedPayloads,
  part: SectorOperation,
  agent: number,
): MeshMessage {
  const { custody, topology } = thread.view;
  const at = part.slot + SLOT_FRAME;
  const facts = payloads.factsAt(custody.words, at);
  const address = addressOf(topology, agent);
  const bit = agent - part.firstAgent;
  const digest = custody.words.slice(at + OPERATION_DIGEST, at + OPERATION_DIGEST + DIGEST_WORDS);
  const offsetMs = wallOffsetMs(thread.ports.clock);
  return Object.freeze({
    messageId: facts.messageId,
    correlationId: facts.correlationId,
    causationId: facts.causationId,
    sourceAgentId: "orchestrator",
    targetAgentIds: [address],
    routingStrategy: facts.strategy,
    createdAt: new Date(part.createdMs + offsetMs).toISOString(),
    ...(part.arrivalMs > 0 && {
      targetArrivalTime: new Date(part.arrivalMs + offsetMs).toISOString(),
    }),
    ttlMs: facts.ttlMs,
    priority: part.priority as MeshMessage["priority"],
    payloadWeight: facts.payloadWeight,
    requiresCapabilities: facts.requiresCapabilities,
    compensationApplied: Number.isNaN(part.at(bit, ROW_LEAD))
      ? {}
      : {
          [address]: {
            leadTimeMs: part.at(bit, ROW_LEAD),
            expectedProcessingMs: part.at(bit, ROW_PROCESSING),
            confidence: part.at(bit, ROW_CONFIDENCE),
          },
        },
    verb: facts.verb,
    payload: payloads.messageAt(custody.words, at),
    payloadHash: hexOf(digest),
    trinaryExpectation: facts.trinaryExpectation,
  });
}
