import { createHash } from "node:crypto";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { isLiveRow } from "../../base/coordination/topology/tree.ts";
import { toUserRef } from "../../base/coordination/topology/tree-refs.ts";
import { keepResource, resourceIn, type SentResource } from "../../mailbox/actor-resource.ts";
import { FrameFlag, FrameKind, frameFlags, frameKind, isMarkedTell } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import type { Header } from "../../mailbox/header.ts";
import { turnKeyOf } from "../../mailbox/journal-entry.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { FULL } from "../../mailbox/ring.ts";
import { broughtSendsAt } from "../../mailbox/sent-digests.ts";
import { PayloadCodec } from "../../mailbox/values/payload.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { TurnSends } from "../cell/turn-sends.ts";
import type { Hooks } from "../hooks.ts";
import type { ThreadContext } from "../thread/context.ts";

/** Bytes of the digest that are kept, so that it fits in a double. */
const DIGEST_BYTES = 6;

/** In place of a digest: the turn has committed with effects, although its message is unfinished. */
const HAD_EFFECTS = 0;

/** A record in custody of a send by a predecessor's turn. */
interface Left {
  readonly slot: number;
  readonly note: SentResource;
}

type Digested = Pick<Header, "target" | "priority" | "flags" | "release">;

type SendDeduplicatorHooks = Pick<Hooks, "journal" | "operations">;

/**
 * Deduplicates the durable sends of repeated turns. A turn that awaits or waits for capacity is still open when its
 * cycle commits, so its durable messages are on disk and in transit before it ends. If the worker or process dies then,
 * the turn is repeated but those sends are not. Each send is recorded in custody, and also in the journal if the
 * journal repeats the turn, from the commit of the send until the commit that ends the turn. When another node takes
 * the message over, the records travel with it: `sent-digests.ts`.
 */
export class SendDeduplicator {
  readonly #thread: ThreadContext;
  readonly #hooks: SendDeduplicatorHooks;
  readonly #fresh = new Set<TurnSends>();
  /** By the {@link nameOf} their message. */
  readonly #left = new Map<string, Left[]>();

  constructor(thread: ThreadContext, hooks: SendDeduplicatorHooks) {
    this.#thread = thread;
    this.#hooks = hooks;
  }

  /** Digest of the prepared message, of which `length` bytes are the payload. */
  digest(header: Digested, length: number): number {
    return this.#digestOf(header, this.#thread.codec.bytes.subarray(0, length));
  }

  /**
   * Like {@link repeats}, for a stored turn whose digests are those of messages encoded with shapes, instead of inline
   * keys. Only meshes with named agents have stored such digests.
   */
  repeatsWithShapes(turn: TurnSends, header: Digested, length: number): boolean {
    const { codec, view } = this.#thread;
    if (
      turn.left.size === 0 ||
      length === 0 ||
      view.topology.named === 0 ||
      view.shapes.version === 0
    )
      return false;
    const keyed = codec.bytes.slice(0, length);
    const digest = this.#digestOf(header, PayloadCodec.withShapes(view.shapes.read(), keyed));
    // All codecs of a thread write into one buffer.
    codec.adopt(keyed, length);
    return this.repeats(turn, digest);
  }

  #digestOf({ target, priority, flags, release }: Digested, payload: Uint8Array): number {
    const shape = flags & (FrameFlag.NOTHING | FrameFlag.NUMBER);
    // Treat priority 3 as 2: the rate limit may lower it in one try and not in the next.
    const said = Math.min(priority, 2);
    // The ref, because the turn may be repeated after a change of the tree has moved the target.
    const { topology } = this.#thread.view;
    const ref = toUserRef(topology, target);
    // A member's stamp says no more than its ref, and the agent had none if it was declared at the first try.
    const detail = isLiveRow(topology.tree, target) ? 0 : release;
    const hash = createHash("sha256").update(Float64Array.of(ref, said, shape, detail));
    return hash.update(payload).digest().readUIntBE(0, DIGEST_BYTES);
  }

  /** At the start of a turn: looks up the sends of any earlier try, by the turn's current message. */
  begin(cell: AgentCell): void {
    if (this.#left.size > 0) this.of(cell);
  }

  /** The open turn of an agent; undefined between turns. */
  of(cell: AgentCell): TurnSends | undefined {
    if (cell.slot === 0) return undefined;
    const { more } = cell;
    more.sends ??= this.#open(cell);
    return more.sends;
  }

  /** Whether an earlier try of the turn already sent this message; consumes that record if so. */
  repeats({ left }: TurnSends, digest: number): boolean {
    const times = left.get(digest) ?? 0;
    if (times === 0) return false;
    left.set(digest, times - 1);
    return true;
  }

  /** Records a send of the turn in the open cycle. */
  note(turn: TurnSends, digest: number): void {
    if (turn.isOver) return;
    turn.fresh.push(digest);
    this.#fresh.add(turn);
    this.#hooks.journal?.expectSent();
  }

  /** Records that the agent's open turn, whose tell is journaled and outlasts it, must not be repeated. */
  noteEffects(cell: AgentCell): void {
    const turn = this.of(cell) as TurnSends;
    const { doubles } = this.#thread.view.custody;
    // A marked tell has no origin before that.
    this.#hooks.journal?.flush?.addSlot(cell.slot);
    turn.key ??= [Frame.operation(doubles, cell.slot + SLOT_FRAME), turn.sequence];
    this.note(turn, HAD_EFFECTS);
  }

  /** Whether an earlier turn for the message in this slot has called {@link noteEffects}. */
  hasHadEffects(agent: number, slot: number): boolean {
    return (
      broughtSendsAt(this.#thread.view.custody, slot + SLOT_FRAME).includes(HAD_EFFECTS) ||
      this.#notesOf(agent, slot).some(({ note }) => note.digest === HAD_EFFECTS)
    );
  }

  /** Keeps the records of the agent's open turn until the returned function is called, after its message has ended. */
  outlastTurn(cell: AgentCell): (isHandled: boolean) => void {
    const turn = cell.extras?.sends;
    if (turn === undefined) return () => {};
    this.#write(turn);
    const slots = turn.slots.splice(0);
    const isMarked = isMarkedTell(this.#thread.view.custody.typeOf(cell.slot));
    return (isHandled) => {
      for (const slot of slots) this.#thread.giveBack(slot);
      // The writer leaves out a marked tell together with its end, and would then keep these records.
      if (isMarked && isHandled && turn.key !== undefined)
        this.#hooks.journal?.end({ origin: turn.key[0], sequence: turn.key[1] });
    };
  }

  /** Whether the agent's open turn has no records, neither its own nor those of an earlier try. */
  isBlank(cell: AgentCell): boolean {
    const type = this.#thread.view.custody.typeOf(cell.slot);
    return cell.extras?.sends === undefined && !this.mayBeOpen(type);
  }

  /** Before the commit: saves the send records of turns that are still open. */
  write(): void {
    if (this.#fresh.size === 0) return;
    for (const turn of this.#fresh) if (!turn.isOver) this.#write(turn);
    this.#fresh.clear();
  }

  /** The agent's turn ends in the open cycle. */
  end(cell: AgentCell): void {
    const turn = cell.extras?.sends;
    if (turn === undefined) return;
    turn.isOver = true;
    for (const slot of turn.slots) this.#thread.giveBack(slot);
    cell.more.sends = undefined;
  }

  /** The agent's turn is cut off in the open cycle: keeps its send records for the repeat. */
  leave(cell: AgentCell): void {
    this.write();
    if (cell.extras?.sends === undefined && this.#left.size === 0) return;
    const { custody } = this.#thread.view;
    const turn = this.of(cell);
    if (turn !== undefined) turn.isCutOff = true;
    for (const slot of turn?.slots.splice(0) ?? [])
      this.adopt(slot, resourceIn(custody, slot) as SentResource);
  }

  /** Digests of what the turn for the message in this slot had sent, if this thread sent any of it. */
  sentDigestsOf(slot: number): readonly number[] {
    if (this.#left.size === 0) return [];
    const { custody } = this.#thread.view;
    const at = slot + SLOT_FRAME;
    const agent = Frame.target(custody.words, at);
    const notes = this.#notesOf(agent, slot);
    if (notes.length === 0) return [];
    const digests = notes
      .sort((a, b) => a.note.place - b.note.place)
      .map(({ note: { digest } }) => digest);
    return [...broughtSendsAt(custody, at), ...digests];
  }

  /** Takes over a record that was found in custody, or put there from a cut. */
  adopt(slot: number, note: SentResource): void {
    // It comes from another mesh's cut; a mesh without a journal sends nothing durable.
    if (this.#hooks.journal === undefined) {
      this.#thread.giveBack(slot);
      return;
    }
    getOrCreate(this.#left, nameOf(note.agent, note), () => []).push({ slot, note });
  }

  /** Keeps only the adopted records of these messages, and those of operations, which main may resume. */
  keep(messages: readonly number[]): void {
    if (this.#left.size === 0) return;
    const { words } = this.#thread.view.custody;
    const names = new Set(
      messages.map((slot) => nameOf(Frame.target(words, slot + SLOT_FRAME), this.#nameIn(slot))),
    );
    this.#drop(({ note }) => note.createdMs !== 0 && !names.has(nameOf(note.agent, note)));
  }

  /** False if {@link isOpen} is false for every message whose frame has this type word. */
  mayBeOpen(type: number): boolean {
    return this.#left.size > 0 || (frameFlags(type) & FrameFlag.NAMED) !== 0;
  }

  /** Whether the turn for the message in this slot was open, and had sent something, on its previous thread or node. */
  isOpen(agent: number, slot: number): boolean {
    if (broughtSendsAt(this.#thread.view.custody, slot + SLOT_FRAME).length > 0) return true;
    return this.#left.size > 0 && this.#notesOf(agent, slot).length > 0;
  }

  #notesOf(agent: number, slot: number): Left[] {
    return this.#left.get(nameOf(agent, this.#nameIn(slot))) ?? [];
  }

  /** Drops the records of a message that has ended, whether or not its turn was repeated. */
  forget(slot: number): void {
    if (this.#left.size === 0) return;
    const target = this.#thread.view.custody.targetOf(slot);
    this.#dropAll(nameOf(target, this.#nameIn(slot)));
  }

  /** Drops the records of an ended operation part, by the number of its first attempt. */
  forgetOperation(root: number): void {
    if (this.#left.size === 0) return;
    this.#drop(({ note }) => note.createdMs === 0 && Math.abs(note.sequence) === root);
  }

  #open(cell: AgentCell): TurnSends {
    const name = this.#nameOf(cell);
    const { self: agent } = cell;
    const notes = this.#left.size === 0 ? [] : this.#take(nameOf(agent, name));
    const brought = broughtSendsAt(this.#thread.view.custody, cell.slot + SLOT_FRAME);
    const left = new Map<number, number>();
    for (const digest of [...brought, ...notes.map(({ note }) => note.digest)])
      left.set(digest, (left.get(digest) ?? 0) + 1);
    return {
      agent,
      ...name,
      left,
      fresh: [],
      slots: notes.map(({ slot }) => slot),
      place: notes.reduce((next, { note }) => Math.max(next, note.place + 1), brought.length),
      isOver: false,
      isCutOff: false,
    };
  }

  #nameOf(cell: AgentCell): Pick<TurnSends, "sequence" | "createdMs" | "key"> {
    const { view } = this.#thread;
    const { operations } = this.#hooks;
    const { words, doubles } = view.custody;
    const at = cell.slot + SLOT_FRAME;
    const type = Frame.type(words, at);
    const part = operations.partIn(cell.slot);
    if (frameKind(type) === FrameKind.OPERATION && part !== undefined) {
      const acts = operations.isActing(cell.slot, cell.self);
      const { root: operation } = part;
      const sequence = acts ? -operation : operation;
      const isJournaled = operations.isJournaled(cell.slot);
      const key = isJournaled ? turnKeyOf({ operation, agent: cell.self, acts }) : undefined;
      return { sequence, createdMs: 0, key };
    }
    const name = this.#nameIn(cell.slot);
    const isDurable = (frameFlags(type) & FrameFlag.DURABLE) !== 0;
    const origin = Frame.operation(doubles, at);
    return { ...name, key: isDurable ? [origin, name.sequence] : undefined };
  }

  #nameIn(slot: number): Pick<TurnSends, "sequence" | "createdMs"> {
    const { doubles } = this.#thread.view.custody;
    return {
      sequence: Frame.sequence(doubles, slot + SLOT_FRAME),
      createdMs: Frame.createdMs(doubles, slot + SLOT_FRAME),
    };
  }

  #write(turn: TurnSends): void {
    const { view, counters, ports } = this.#thread;
    const { journal } = this.#hooks;
    const { agent, sequence, createdMs, key } = turn;
    for (const digest of turn.fresh) {
      const place = turn.place++;
      const note = { kind: "sent", agent, place, sequence, createdMs, digest } as const;
      const slot = keepResource(view.custody, note, counters.cycle);
      if (slot === FULL)
        ports.log.warn(
          { agent },
          "custody is full: a turn's sends were not recorded and may be duplicated",
        );
      else turn.slots.push(slot);
      if (key !== undefined) journal?.sent(key, place, digest);
    }
    turn.fresh = [];
  }

  /** `isOver` gets one record of each message. */
  #drop(isOver: (left: Left) => boolean): void {
    for (const [name, [first]] of this.#left) if (isOver(first)) this.#dropAll(name);
  }

  #dropAll(name: string): void {
    for (const { slot } of this.#take(name)) this.#thread.giveBack(slot);
  }

  /** Removes and returns the adopted records of a message. */
  #take(name: string): Left[] {
    const notes = this.#left.get(name) ?? [];
    this.#left.delete(name);
    return notes;
  }
}

function nameOf(agent: number, { sequence, createdMs }: Pick<TurnSends, "sequence" | "createdMs">) {
  return `${agent} ${sequence} ${createdMs}`;
}
