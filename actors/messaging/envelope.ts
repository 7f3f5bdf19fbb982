import type { Envelope, OperationEnvelope, Priority } from "../../base/api/actor/context.ts";
import {
  rowOfRef,
  senderRefOf,
  unreachableChildRef,
} from "../../base/coordination/registry/child-ref.ts";
import { FrameFlag, FrameKind, frameFlags, frameKind, framePriority } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { entryMemory, entryRoom } from "../../mailbox/journal-entry.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { broughtNameAt, firstNameAt, type OriginId } from "../../mailbox/origin-id.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import { allowCopies } from "../../mailbox/values/private-fields.ts";
import type { AgentCell, TurnEnvelope } from "../cell/cell.ts";
import type { CellTable } from "../cell/cell-table.ts";
import type { OriginWaits } from "../cell/origin-waits.ts";
import type { Hooks } from "../hooks.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { ThreadView } from "../thread/memory.ts";
import { causationIdOf, isOutside, messageIdOf, senderNameOf } from "../thread/message-id.ts";
import type { CapabilityGuard } from "./capability-guard.ts";

/** The `originId` of the tell or ask in `slot`. */
export function originIdAt({ custody, topology }: ThreadView, slot: number): string {
  return originIdIn(topology, custody, slot + SLOT_FRAME);
}

/** The same for the frame at `word` of any memory. */
export function originIdIn(
  topology: ThreadView["topology"],
  memory: FrameMemory,
  word: number,
): string {
  return originIdOf(topology, firstNameAt(memory, word));
}

function originIdOf(
  topology: ThreadView["topology"],
  [source, sequence, createdMs]: OriginId,
): string {
  return `${senderNameOf(topology, source)}#${sequence} ${createdMs}`;
}

/**
 * The envelope of the message in `slot`. Rarely used fields are getters on the class, because defining accessors on
 * each object costs twenty times as much.
 */
export class SlotEnvelope implements TurnEnvelope {
  static {
    allowCopies(SlotEnvelope);
  }

  readonly sender: Envelope["sender"];
  readonly sequence: number;
  readonly priority: Priority;
  readonly createdMs: number;
  readonly deadlineMs: number;
  readonly redelivered: boolean;
  readonly messageId: string;
  readonly lamport: number;
  declare readonly operation?: OperationEnvelope;
  declare readonly isTask?: true;
  readonly #thread: ThreadContext;
  readonly #capabilityGuard: CapabilityGuard;
  /** Where the frame is: in custody, or in a copy. */
  #memory: FrameMemory;
  #word: number;
  readonly #agent: number;
  readonly #source: number;
  /** Undefined for a message of this node. */
  readonly #firstName: OriginId | undefined;
  /** Not the cell itself, whose state a kept envelope must not hold. */
  readonly #cells: CellTable;
  readonly #origins: OriginWaits | undefined;

  constructor(
    thread: ThreadContext,
    hooks: Pick<Hooks, "journal" | "operations">,
    capabilityGuard: CapabilityGuard,
    cells: CellTable,
    cell: AgentCell,
  ) {
    const { slot, self } = cell;
    const { custody, topology, registry } = thread.view;
    const word = slot + SLOT_FRAME;
    const type = Frame.type(custody.words, word);
    const source = Frame.source(custody.words, word);
    const isOperation = frameKind(type) === FrameKind.OPERATION;
    const operation = isOperation ? hooks.operations.envelopeOf(slot, self) : undefined;
    const sequence = Frame.sequence(custody.doubles, word);
    const isInside = !isOutside(topology, source);
    const firstName = broughtNameAt(custody, word);
    // The frame of a child on another node has that child's ancestor as its source. A reply must not reach the ancestor.
    const isOfRemoteChild =
      firstName !== undefined && firstName[0] >= topology.spawnBase && firstName[0] !== source;
    if (isOfRemoteChild) this.sender = unreachableChildRef(topology);
    else this.sender = isInside ? senderRefOf(topology, registry, source, sequence) : undefined;
    this.#firstName = firstName;
    this.#source = source;
    this.sequence = sequence;
    this.priority = framePriority(type) as Priority;
    this.createdMs = Frame.createdMs(custody.doubles, word);
    this.deadlineMs = Frame.deadlineMs(custody.doubles, word) || Number.POSITIVE_INFINITY;
    this.redelivered = (frameFlags(type) & FrameFlag.REDELIVERED) !== 0;
    this.messageId = operation?.messageId ?? messageIdOf(topology, source, this.sequence);
    this.lamport = thread.lamport;
    if (operation !== undefined) this.operation = operation;
    if (frameKind(type) === FrameKind.ASK && (frameFlags(type) & FrameFlag.TASK) !== 0)
      this.isTask = true;
    this.#thread = thread;
    this.#capabilityGuard = capabilityGuard;
    this.#memory = custody;
    this.#word = word;
    this.#agent = self;
    this.#cells = cells;
    this.#origins = hooks.journal?.origins;
    // Only a large operation needs that, and it has such an agent.
    if (isOperation && self % 256 === 0) thread.hiddenClasses.keep("envelope", this);
  }

  detach(): void {
    const { words, bytes } = this.#memory;
    const length = Frame.length(words, this.#word);
    const copy = entryMemory(new ArrayBuffer(entryRoom(length)));
    copy.bytes.set(bytes.subarray(4 * this.#word, 4 * this.#word + length));
    this.#memory = copy;
    this.#word = 0;
  }

  get causationId(): string | undefined {
    const { view } = this.#thread;
    const source = this.sender === undefined ? -1 : rowOfRef(view.topology, this.sender);
    return causationIdOf(view, source, this.sequence);
  }

  get originId(): string {
    const cell = this.#cells.cellOf(this.#agent);
    if (cell !== undefined) this.#origins?.noteRead(cell.extras?.code ?? cell.behavior.receive);
    if (this.operation !== undefined) return this.messageId;
    // Not from the frame, whose slot another message may have by now.
    const name = this.#firstName ?? [this.#source, this.sequence, this.createdMs];
    return originIdOf(this.#thread.view.topology, name);
  }

  get granted(): readonly string[] {
    return this.#capabilityGuard.granted(this.#agent, this.#memory, this.#word);
  }
}
