/**
 * A loop of tells to itself outlasts its agent's incarnation, because the mailbox does. So the tell with which `init` or
 * `restore` begins that loop is left out if an equal one from the agent already waits, one for one. If the loop
 * is in a one-shot timer instead, the tell replaces that timer.
 *
 * When a sector moves to this node, the hook runs only once the waiting messages have arrived: see `sector-arrivals.ts`.
 */
import { isDeepStrictEqual } from "node:util";
import type { TellOptions } from "../../base/api/actor/context.ts";
import { writeMeaning } from "../../base/coordination/conflicts/written-value.ts";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { FrameFlag, FrameKind, frameFlags, frameKind } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { isOverflowed, type MessageEntry } from "../../mailbox/overflow-store.ts";
import type { AgentCell } from "../cell/cell.ts";
import { ownerStampAt } from "../messaging/owner-stamp.ts";
import type { PayloadReader } from "../messaging/payload-reader.ts";
import type { Outbox } from "../sending/outbox.ts";
import type { SendDeduplicator } from "../sending/send-deduplicator.ts";
import type { ThreadContext } from "../thread/context.ts";

/** Messages, grouped by their text so that each is compared with few others. */
type OwnTells = Map<string | undefined, unknown[]>;

/** What one run of `init` or `restore` has told its own agent, including what was left out. */
interface Told {
  readonly isOfRestore: boolean;
  readonly messages: unknown[];
}

const NOTHING: readonly unknown[] = [];

/** For each running hook that has told its own agent: what waited before that, and has not been matched yet. */
const unmatched = new WeakMap<AgentCell, OwnTells>();

/** Call when `init` or `restore` has ended, so that the next one looks at the mailbox again. */
export function endStartTells(cell: AgentCell): void {
  unmatched.delete(cell);
}

/** The collaborators of {@link StartTells}. */
export interface StartTellsParts {
  readonly thread: ThreadContext;
  readonly outbox: Outbox;
  readonly payloadReader: PayloadReader;
  readonly deduplicator: SendDeduplicator;
  readonly checkpoints: { has(agent: number): boolean };
}

/** Finds the messages that `init` and `restore` send to their own agent although an equal one already waits. */
export class StartTells {
  readonly #parts: StartTellsParts;
  /** The latest hook of each agent that has told itself. */
  readonly #told = new WeakMap<AgentCell, Told>();
  /** The messages of the thread's predecessor, until they are back in their mailboxes. */
  #recovered: readonly MessageEntry[] = [];
  #poison: ReadonlySet<MessageEntry> = new Set();
  /** The same by target; made when the first hook tells its own agent. */
  #recoveredByTarget: Map<number, MessageEntry[]> | undefined;

  constructor(parts: StartTellsParts) {
    this.#parts = parts;
  }

  /**
   * Sets the messages that are redelivered after the thread's agents have started, apart from the `poison` among them. Call
   * it again with none before that delivery.
   */
  setRecovered(messages: readonly MessageEntry[], poison: ReadonlySet<MessageEntry>): void {
    this.#recovered = messages;
    this.#poison = poison;
    this.#recoveredByTarget = undefined;
  }

  /** What the next start of an agent can be expected to tell it, because the same hook has told it that here. */
  expectedOf(cell: AgentCell): readonly unknown[] {
    const told = this.#told.get(cell);
    return told?.isOfRestore === this.#restores(cell) ? told.messages : [];
  }

  /** What an incarnation's latest hook has told its own agent. */
  toldBy(cell: AgentCell): readonly unknown[] {
    return this.#told.get(cell)?.messages ?? NOTHING;
  }

  #restores({ behavior, self }: AgentCell): boolean {
    return behavior.restore !== undefined && this.#parts.checkpoints.has(self);
  }

  /** Whether the running hook's tell to its own agent is left out. `message` is as its receiver would decode it. */
  withholds(cell: AgentCell, message: unknown, options: TellOptions | undefined): boolean {
    if (this.#isRepeat(cell, message, options)) return true;
    cell.ownTimers?.cancelOnce(message);
    return false;
  }

  #isRepeat(cell: AgentCell, message: unknown, options: TellOptions | undefined): boolean {
    if (!unmatched.has(cell))
      this.#told.set(cell, { isOfRestore: this.#restores(cell), messages: [] });
    this.#told.get(cell)?.messages.push(message);
    const waiting = unmatched.get(cell) ?? this.#ownTellsOf(cell);
    unmatched.set(cell, waiting);
    const alike = waiting.get(writeMeaning(message)) ?? [];
    const at = alike.findLastIndex((other) => isDeepStrictEqual(other, message));
    if (at >= 0) alike.splice(at, 1);
    return at >= 0 || this.#leavesToLater(cell, message, options);
  }

  /**
   * At a rollback or a reload, a loop may be in the promise of a `later`. The hook's tell is then sent only if the
   * replacement of the state makes that promise fail.
   */
  #leavesToLater(cell: AgentCell, message: unknown, options: TellOptions | undefined): boolean {
    const hook = unmatched.get(cell);
    for (const later of cell.extras?.laters?.all ?? []) {
      if (later.ownTell === undefined || later.ownTell.matchedBy === hook) continue;
      if (!isDeepStrictEqual(later.ownTell.message, message)) continue;
      later.ownTell.matchedBy = hook;
      later.ownTell.resend = () => cell.alive && cell.context.tell(cell.ownRef, message, options);
      return true;
    }
    return false;
  }

  #ownTellsOf({ self, extras }: AgentCell): OwnTells {
    const { thread, outbox } = this.#parts;
    const tells: OwnTells = new Map();
    // Never true, so that `some` visits the whole mailbox.
    const add = (entry: MessageEntry): boolean => {
      const own = this.#readOwnTell(self, entry);
      if (own !== undefined) getOrCreate(tells, writeMeaning(own.message), Array).push(own.message);
      return false;
    };
    outbox.closeRunNext();
    for (const priority of [0, 1, 2, 3]) thread.mailboxes.some(self, priority, add);
    for (const entry of extras?.stash ?? []) add(entry);
    for (const entry of this.#recoveredFor(self)) add(entry);
    return tells;
  }

  #recoveredFor(agent: number): readonly MessageEntry[] {
    const { overflow } = this.#parts.thread.view;
    if (this.#recoveredByTarget === undefined) {
      this.#recoveredByTarget = new Map();
      for (const entry of this.#recovered) {
        const isVolatile = (frameFlags(overflow.typeOf(entry)) & FrameFlag.VOLATILE) !== 0;
        if (isVolatile || this.#poison.has(entry)) continue;
        getOrCreate(this.#recoveredByTarget, overflow.targetOf(entry), Array).push(entry);
      }
    }
    return this.#recoveredByTarget.get(agent) ?? [];
  }

  /** The message of an entry, if it is a tell from `agent` that will get a turn. */
  #readOwnTell(agent: number, entry: MessageEntry): { readonly message: unknown } | undefined {
    const { thread, payloadReader, deduplicator } = this.#parts;
    const { overflow, custody, registry, topology } = thread.view;
    const type = overflow.typeOf(entry);
    if (frameKind(type) !== FrameKind.TELL || (frameFlags(type) & FrameFlag.TIMER) !== 0) return;
    // The turn of a message that cannot be read or decoded reports that, and continues no loop.
    const memory = isOverflowed(entry) ? overflow.tryRead(entry) : custody;
    if (memory === undefined) return;
    const { words, doubles, bytes } = memory;
    const at = (isOverflowed(entry) ? 0 : entry) + SLOT_FRAME;
    const deadlineMs = Frame.deadlineMs(doubles, at);
    const isExpired = deadlineMs !== 0 && deadlineMs <= thread.nowMs;
    const stamp = agent < topology.spawnBase ? 0 : ownerStampAt(words, doubles, at);
    const isOfEarlierChild = stamp !== 0 && stamp !== registry.childTag[agent] + 1;
    if (Frame.source(words, at) !== agent || isExpired || isOfEarlierChild) return;
    // It will be a dead letter: see `later-messages.ts`.
    if (!isOverflowed(entry) && deduplicator.hasHadEffects(agent, entry)) return;
    return attempt(() => ({ message: payloadReader.decodeAt(words, bytes, at) }));
  }
}
