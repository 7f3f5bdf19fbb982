import type { TellOptions } from "../../base/api/actor/context.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import { ACCEPTED, type Receipt, WaitingReceipt } from "../../base/api/actor/receipt.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import { FrameFlag, isJournaledTell } from "../../mailbox/frame.ts";
import type { Header } from "../../mailbox/header.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { TurnSends } from "../cell/turn-sends.ts";
import type { Hooks, JournalHooks } from "../hooks.ts";
import type { ThreadContext } from "../thread/context.ts";
import { journalControl, needsCopy } from "../thread/journal-memory.ts";
import type { WaitingSend } from "./send-backlog.ts";
import type { SendDeduplicator } from "./send-deduplicator.ts";
import { checkTellOptions } from "./send-options.ts";

/** Carries a message's delivery mode, durable or volatile, from its send options through to its receipt. */
export class DeliveryMode {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "journal">;
  readonly #deduplicator: SendDeduplicator;
  /** The journal's control words; undefined without a journal. */
  readonly #control: Int32Array | undefined;
  /** Flag of the message that is sent next: DURABLE, VOLATILE or neither. */
  #mark = 0;
  /** The turn that sends the prepared message, if that is durable, and its digest. */
  #turn: TurnSends | undefined;
  #digest = 0;

  constructor(
    thread: ThreadContext,
    hooks: Pick<Hooks, "journal">,
    deduplicator: SendDeduplicator,
  ) {
    this.#thread = thread;
    this.#hooks = hooks;
    this.#deduplicator = deduplicator;
    this.#control = thread.plan.journal && journalControl(thread.plan.journal);
  }

  /** Checks the options and marks the message that is sent next. */
  mark(options: TellOptions | undefined): void {
    checkTellOptions(options);
    if (options?.volatile === true) this.#mark = FrameFlag.VOLATILE;
    if (options?.durable !== true) return;
    const { journal } = this.#hooks;
    if (journal === undefined)
      throw new MeshError(
        "MESH_NO_JOURNAL",
        "durable: expected a mesh with a dataDir, got one without",
      );
    this.#mark = FrameFlag.DURABLE;
  }

  /** Takes and clears the mark, so that it applies only to the message being prepared, even if that fails. */
  take(): number {
    const mark = this.#mark;
    this.#mark = 0;
    return mark;
  }

  /** Puts the mark onto the header of the message that was prepared. */
  stamp(header: Header, mark: number): void {
    header.flags |= mark;
    if (mark === FrameFlag.DURABLE) header.operation = this.#journal.origin;
  }

  /** Places a durable message with `place`, after writing it to the journal. False if either has no space. */
  place(header: Header, length: number, place: () => boolean): boolean {
    const journal = this.#journal;
    if (!journal.accept(header, this.#thread.codec, length)) return false;
    if (place()) return true;
    journal.unaccept();
    return false;
  }

  /**
   * The receipt for a prepared message that must not be sent: an earlier try of the same turn already sent it, or the
   * journal is failing. Undefined if it may be sent. `length` is that of its payload.
   */
  unsendable(header: Header, length: number, cell: AgentCell | undefined): Receipt | undefined {
    if (!isDurable(header)) return undefined;
    this.#turn = cell === undefined ? undefined : this.#deduplicator.of(cell);
    if (this.#turn !== undefined) {
      this.#digest = this.#deduplicator.digest(header, length);
      // It was already sent, whatever has happened to the disk since.
      if (
        this.#deduplicator.repeats(this.#turn, this.#digest) ||
        this.#deduplicator.repeatsWithShapes(this.#turn, header, length)
      )
        return this.#journal.receipt();
      // A takeover undoes the uncommitted turn of a durable message or a journaled operation, and may repeat it.
      const isRepeatable = this.#turn.key !== undefined;
      // A named agent's sends are void with its state changes, whatever started the turn.
      const isOfAction = isNamedRow(this.#thread.view.topology, header.source);
      if ((isRepeatable || isOfAction) && this.#thread.plan.hasNodes === true)
        header.flags |= FrameFlag.PROVISIONAL;
    }
    if (cell !== undefined && this.#mayShowUnstored(cell)) this.makeProvisional(header);
    const fault = this.#faultFor(this.#turn);
    if (fault === undefined) return undefined;
    const receipt = new WaitingReceipt();
    receipt.fail(fault);
    return receipt;
  }

  /** Whether the agent knows of a change that may yet be undone, apart from those of its open turn. */
  #mayShowUnstored({ self, slot, isNamed }: AgentCell): boolean {
    if (isNamed) return false;
    if (slot !== 0 && isJournaledTell(this.#thread.view.custody.typeOf(slot))) return true;
    return this.#journal.flush?.isAheadOfDisk(self) === true;
  }

  /** Makes a durable tell share the fate of its sender's changes, as a marked tell does: a takeover may discard both. */
  makeProvisional(header: Header): void {
    if (isDurable(header) && needsCopy(this.#control as Int32Array))
      header.flags |= FrameFlag.PROVISIONAL;
  }

  /** The receipt of the message that was just sent. */
  receipt(header: Header): Receipt {
    if (!isDurable(header)) return ACCEPTED;
    if (this.#turn !== undefined) this.#deduplicator.note(this.#turn, this.#digest);
    return this.#journal.receipt();
  }

  /** The prepared message was stored as a dead letter: a repeated turn must not store it again. */
  deadLettered(header: Header): void {
    if (isDurable(header) && this.#turn !== undefined)
      this.#deduplicator.note(this.#turn, this.#digest);
  }

  /** Records the sending turn and digest on the backlog entry of the prepared message. */
  waits(entry: WaitingSend): void {
    if (!isDurable(entry.header)) return;
    entry.turn = this.#turn;
    entry.digest = this.#digest;
  }

  /**
   * Refuses a waiting durable message while the journal is failing, or if its turn was cut off and will send it again.
   * False for all others.
   */
  refuse({ header, receipt, turn }: WaitingSend): boolean {
    if (turn?.isCutOff === true) {
      receipt?.settle("dropped");
      return true;
    }
    const fault = isDurable(header) ? this.#faultFor(turn) : undefined;
    if (fault !== undefined) receipt?.fail(fault);
    return fault !== undefined;
  }

  /** Settles the receipt of a message that waited. */
  settle(entry: WaitingSend, state: "sent" | "dropped" | "rejected"): void {
    const { header, receipt, turn, digest } = entry;
    if (isDurable(header) && state !== "rejected" && turn !== undefined)
      this.#deduplicator.note(turn, digest as number);
    if (receipt === undefined) return;
    if (state === "sent" && isDurable(header) && entry.ahead === undefined)
      this.#journal.receipt(receipt);
    else receipt.settle(state === "sent" ? "accepted" : state);
  }

  /**
   * Why a durable message is rejected now; undefined when it is not. A turn that the journal repeats is one transaction
   * with its sends: rejecting them would store a debit without its credit, so they wait for the disk with the turn.
   */
  #faultFor(turn: TurnSends | undefined): Error | undefined {
    return turn?.key === undefined ? this.#journal.fault : undefined;
  }

  /** Defined on any thread that has prepared a durable message. */
  get #journal(): JournalHooks {
    return this.#hooks.journal as JournalHooks;
  }
}

/** Whether the message with this header is durable. */
export function isDurable(header: Header): boolean {
  return (header.flags & FrameFlag.DURABLE) !== 0;
}
