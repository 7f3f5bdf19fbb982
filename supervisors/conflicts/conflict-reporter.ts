import type { ConflictSink } from "../../actors/hooks.ts";
import type { PayloadReader } from "../../actors/messaging/payload-reader.ts";
import type { Outbox } from "../../actors/sending/outbox.ts";
import type { SharedPayloads } from "../../actors/sending/shared-payloads.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { causationIdOf } from "../../actors/thread/message-id.ts";
import type { ConflictDetail } from "../../base/api/actor/result.ts";
import { FrameKind } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import type { SectorCoordinator } from "../../operations/sector/sector-coordinator.ts";

/** A worker's report to main of a turn that ended in CONFLICT. */
export interface ConflictReport {
  readonly atMs: number;
  readonly detail: ConflictDetail;
  readonly via: "tell" | "ask" | "operation";
  /** Sender's index; negative or the orchestrator's when from outside. */
  readonly source: number;
  readonly sequence: number;
  readonly priority: number;
  readonly createdMs: number;
  readonly lamport: number;
  readonly causationId?: string;
  /** `messageId` of the operation that the message belonged to. */
  readonly operationId?: string;
  /** What the operation required, by name. */
  readonly requires?: readonly string[];
  readonly message?: unknown;
  /** `kind:key`, if the conflict is the answer of a named agent, a device or a service. */
  readonly name?: string;
  /** Why details or message are missing. */
  readonly missing?: string;
  /** The agent in conflict, if it is on another thread. The report is then sent in the sender's name. */
  readonly agent?: number;
  /** Earlier conflicts that could not be reported at all. */
  readonly unnamed?: number;
}

/** The agent that a report from `reporter` is about. Only a capability mismatch may name another agent. */
export function agentInConflict(report: unknown, reporter: number): number {
  const { agent, detail } = report as Partial<ConflictReport>;
  return agent !== undefined && detail?.type === "CAPABILITY_MISMATCH" ? agent : reporter;
}

type OperationFacts = Pick<ConflictReport, "causationId" | "operationId" | "requires">;

/** Maximum length of the error text for a message that cannot be decoded. */
const MAX_TEXT = 200;

/** The collaborators of {@link ConflictReporter}. */
export interface ConflictReporterParts {
  readonly thread: ThreadContext;
  readonly payloads: SharedPayloads;
  readonly payloadReader: PayloadReader;
  readonly outbox: Outbox;
  readonly sectorCoordinator: SectorCoordinator;
}

/**
 * Reports conflicts to main, one frame each. The frame is published by the commit that completes the turn, so a
 * worker's death loses both or neither. If all buffers are full, a conflict is only counted, and the count is sent with
 * the next report.
 */
export class ConflictReporter implements ConflictSink {
  readonly #parts: ConflictReporterParts;
  #unnamed = 0;

  constructor(parts: ConflictReporterParts) {
    this.#parts = parts;
  }

  note(agent: number, slot: number, detail: ConflictDetail): void {
    this.#record(agent, this.#factsOf(agent, slot, detail), this.#messageOf(slot));
  }

  noteCall(
    agent: number,
    slot: number,
    detail: ConflictDetail,
    { name, message }: { readonly name: string; readonly message: unknown },
  ): void {
    this.#record(agent, { ...this.#factsOf(agent, slot, detail), name }, { message });
  }

  unsent(
    agent: number,
    source: number,
    via: "tell" | "ask",
    message: unknown,
    detail: ConflictDetail,
  ): void {
    const { nowMs } = this.#parts.thread;
    const lamport = ++this.#parts.thread.lamport;
    const sequence = this.#parts.outbox.nextSequence();
    const whose = { source, sequence, priority: 1, createdMs: nowMs, lamport };
    this.#record(agent, { atMs: nowMs, detail, via, ...whose }, { message });
  }

  /** Reports a conflict that the runtime found in an agent, outside any turn. */
  found(agent: number, detail: ConflictDetail): void {
    const { orchestrator } = this.#parts.thread.view.topology;
    this.unsent(agent, orchestrator, "tell", undefined, detail);
  }

  #record(
    agent: number,
    facts: ConflictReport,
    message: { readonly message: unknown } | { readonly missing: string },
  ): void {
    const { type } = facts.detail;
    // Try the full report first, then drop the parts that are too long or cannot be encoded.
    const tooLarge = "the message is too large to attach to its conflict";
    const unencodable = "its details could not be encoded";
    const reported =
      this.#tell(agent, { ...facts, ...message }) ??
      this.#tell(agent, { ...facts, missing: tooLarge }) ??
      this.#tell(agent, { ...facts, detail: { type }, missing: unencodable });
    if (reported === true) this.#unnamed = 0;
    else this.#unnamed++;
  }

  /** Whether the report was sent; undefined if it is too long or cannot be encoded. */
  #tell(agent: number, item: ConflictReport): boolean | undefined {
    const { ports, view } = this.#parts.thread;
    try {
      if (view.thread === 0) ports.sink?.onConflict(agent, item);
      else if (view.placement[agent] === view.thread)
        return this.#parts.outbox.posts.conflict(agent, item);
      else return this.#parts.outbox.posts.conflict(item.source, { ...item, agent });
      return true;
    } catch {
      return undefined;
    }
  }

  #factsOf(agent: number, slot: number, detail: ConflictDetail): ConflictReport {
    const { view, nowMs } = this.#parts.thread;
    const { words, doubles } = view.custody;
    const at = slot + SLOT_FRAME;
    const kind = Frame.kind(words, at);
    const source = Frame.source(words, at);
    const sequence = Frame.sequence(doubles, at);
    const isOperation = kind === FrameKind.OPERATION;
    const operation = isOperation ? this.#operationOf(slot, agent) : undefined;
    const causationId = isOperation ? undefined : causationIdOf(view, source, sequence);
    return {
      atMs: nowMs,
      detail,
      via: isOperation ? "operation" : kind === FrameKind.ASK ? "ask" : "tell",
      source,
      sequence,
      priority: Frame.priority(words, at),
      createdMs: Frame.createdMs(doubles, at),
      lamport: ++this.#parts.thread.lamport,
      ...(causationId !== undefined && { causationId }),
      ...operation,
      ...(this.#unnamed > 0 && { unnamed: this.#unnamed }),
    };
  }

  #operationOf(slot: number, agent: number): OperationFacts | undefined {
    const { view } = this.#parts.thread;
    if (!this.#parts.sectorCoordinator.turns.has(slot)) return undefined;
    try {
      const facts = this.#parts.payloads.factsAt(view.custody.words, slot + SLOT_FRAME);
      const { messageId, causationId, requiresCapabilities } = facts;
      return { causationId, operationId: messageId, requires: requiresCapabilities };
    } catch {
      // The payload is corrupted, and the ids are part of it.
      const { operation } = this.#parts.sectorCoordinator.parts.partIn(slot) ?? {
        operation: agent,
      };
      return { causationId: "", operationId: `operation ${operation}`, requires: [] };
    }
  }

  #messageOf(slot: number): { readonly message: unknown } | { readonly missing: string } {
    try {
      return { message: this.#parts.payloadReader.decodeSlot(slot) };
    } catch (error) {
      return { missing: `the message cannot be read: ${String(error).slice(0, MAX_TEXT)}` };
    }
  }
}
