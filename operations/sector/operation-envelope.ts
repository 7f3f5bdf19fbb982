import {
  hexOf,
  type OperationFacts,
  operationIdOf,
  type SharedPayloads,
} from "../../actors/sending/shared-payloads.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { OperationEnvelope } from "../../base/api/actor/context.ts";
import type { MeshMessage, Verb } from "../../base/api/actor/message.ts";
import { addressOf } from "../../base/coordination/topology/address.ts";
import { wallOffsetMs } from "../../base/platform/clock.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import {
  DIGEST_WORDS,
  OPERATION_DIGEST,
  ROW_CONFIDENCE,
  ROW_LEAD,
  ROW_PROCESSING,
} from "../../mailbox/operation-frame.ts";
import { allowCopies } from "../../mailbox/values/private-fields.ts";
import type { SectorOperation } from "./sector-operation.ts";

/** One agent's envelope for an operation. Read it during the turn, because the frame may be freed afterwards. */
export class SectorOperationEnvelope implements OperationEnvelope {
  static {
    allowCopies(SectorOperationEnvelope);
  }

  readonly id: string;
  /** Unlike `id`, no later operation has it. */
  readonly messageId: string;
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
    this.id = operationIdOf(facts);
    this.messageId = facts.messageId;
    this.verb = facts.verb;
    this.arrivalMs = part.effectsMs || undefined;
    this.acting = acting;
    this.#thread = thread;
    this.#payloads = payloads;
    this.#part = part;
    this.#agent = agent;
  }

  /** The id under which devices get the operation. It is static, so that agents do not see it. */
  static idForDevices(envelope: SectorOperationEnvelope): string {
    const { words } = envelope.#thread.view.custody;
    const { request } = envelope.#payloads.factsAt(words, envelope.#part.slot + SLOT_FRAME);
    return request?.idForDevices ?? envelope.id;
  }

  get localArrivalMs(): number | undefined {
    if (this.arrivalMs === undefined) return undefined;
    return this.#thread.remotes.toRemote(this.#agent, this.arrivalMs);
  }

  message(): MeshMessage {
    const part = this.#part;
    const { custody, topology } = this.#thread.view;
    const at = part.slot + SLOT_FRAME;
    const address = addressOf(topology, this.#agent);
    const bit = this.#agent - part.firstAgent;
    const compensation = {
      leadTimeMs: part.at(bit, ROW_LEAD) + part.aheadMs,
      expectedProcessingMs: part.at(bit, ROW_PROCESSING),
      confidence: part.at(bit, ROW_CONFIDENCE),
    };
    const times = { createdMs: part.createdMs, arrivalMs: part.effectsMs, priority: part.priority };
    return meshMessageOf(this.#payloads.factsAt(custody.words, at), times, {
      targets: [address],
      compensations: Number.isNaN(compensation.leadTimeMs) ? {} : { [address]: compensation },
      payload: this.#payloads.messageAt(custody.words, at),
      digest: custody.words.slice(at + OPERATION_DIGEST, at + OPERATION_DIGEST + DIGEST_WORDS),
      wallOffsetMs: wallOffsetMs(this.#thread.ports.clock),
    });
  }
}

/** What a {@link MeshMessage} has besides the facts and times of its operation. */
interface MessageContent {
  readonly targets: readonly string[];
  readonly compensations: MeshMessage["compensationApplied"];
  readonly payload: unknown;
  readonly digest: Int32Array;
  readonly wallOffsetMs: number;
}

/** An operation as a message, for one of its agents or for its result. */
export function meshMessageOf(
  facts: OperationFacts,
  { createdMs, arrivalMs, priority }: Pick<SectorOperation, "createdMs" | "arrivalMs" | "priority">,
  { targets, compensations, payload, digest, wallOffsetMs: offsetMs }: MessageContent,
): MeshMessage {
  return Object.freeze({
    messageId: facts.messageId,
    correlationId: facts.correlationId,
    causationId: facts.causationId,
    sourceAgentId: "orchestrator",
    targetAgentIds: targets,
    routingStrategy: facts.strategy,
    createdAt: new Date(createdMs + offsetMs).toISOString(),
    ...(arrivalMs > 0 && { targetArrivalTime: new Date(arrivalMs + offsetMs).toISOString() }),
    ttlMs: facts.ttlMs,
    priority: priority as MeshMessage["priority"],
    payloadWeight: facts.payloadWeight,
    requiresCapabilities: facts.requiresCapabilities,
    compensationApplied: compensations,
    verb: facts.verb,
    payload,
    payloadHash: hexOf(digest),
    trinaryExpectation: facts.trinaryExpectation,
  });
}
