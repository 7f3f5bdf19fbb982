import { FRAME_BYTES, FrameFlag, FrameKind } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { emptyHeader, writeHeader } from "../../mailbox/header.ts";
import { entryMemory } from "../../mailbox/journal-entry.ts";
import { EMPTY } from "../../mailbox/mailboxes.ts";
import type { Hooks } from "../hooks.ts";
import type { Inbox } from "../messaging/inbox.ts";
import { DEFAULT_PRIORITY } from "../sending/fast-sender.ts";
import type { Outbox } from "../sending/outbox.ts";
import type { TurnRunner } from "../turns/turn-runner.ts";
import { ACTORS, Cast, type CastParts } from "./cast.ts";
import { NOBODY, THE_APP } from "./understudies.ts";

/** The sequence number of a message that a rehearsal has made up. No real one has it. */
export const REHEARSED = -1;

/** The most scenes of one rehearsal. */
const MAX_SCENES = 32;
/** How often each actor acts in a scene. A state that the open cycle has saved is replaced in another way. */
const REPEATS = 4;
/** The messages and bytes that a scene may put into one mailbox, lane or ring, with a margin. */
const SCENE_MESSAGES = 2 * REPEATS * ACTORS;
const MESSAGE_BYTES = 512;
const SCENE_BYTES = SCENE_MESSAGES * MESSAGE_BYTES;
const MAIN = 0;
const ALL_ACTORS = -1;
const NEVER = Number.POSITIVE_INFINITY;

type Scene = () => void;

/** The collaborators of {@link Rehearsal}. */
export interface RehearsalParts extends CastParts {
  readonly hooks: Pick<Hooks, "cycle" | "journal">;
  readonly inbox: Inbox;
  readonly outbox: Outbox;
  readonly turnRunner: TurnRunner;
}

/**
 * Runs the code of the turns at T beforehand, so that V8 has compiled it by then. In a first cascade, the compiler would
 * otherwise take more of the processor than the agents.
 *
 * Understudies take the real paths, through custody, the lanes and the journal's ring. A scene is a cycle that is never
 * committed, so no other thread sees it. Afterwards each part undoes what it has counted and claimed.
 */
export class Rehearsal {
  readonly #parts: RehearsalParts;
  readonly #frame = entryMemory(new ArrayBuffer(1024));

  constructor(parts: RehearsalParts) {
    this.#parts = parts;
  }

  /**
   * Rehearses the acts of the operation in `slot`, whose message is `message`. No scene begins after `untilMs` of the mesh
   * clock. Call it within a cycle, between turns. False if the thread has no agent that it could stand in for.
   */
  acts(slot: number, message: unknown, untilMs: number): boolean {
    return this.#run(message, untilMs, (cast) => this.#scenesOfActs(cast, slot, message));
  }

  /** Like {@link acts}, for the turns of tells that have waited for T. */
  effects(untilMs: number): boolean {
    return this.#run(undefined, untilMs, (cast) => [() => this.#heldTells(cast)]);
  }

  #run(message: unknown, untilMs: number, scenesOf: (cast: Cast) => Scene[]): boolean {
    const { thread, hooks } = this.#parts;
    if (thread.ports.isWarmUp === true) return false;
    if (thread.needsCommit) hooks.cycle.commitCycle();
    if (!this.#hasRoom()) return true;
    const cast = Cast.of(this.#parts, message);
    if (cast === undefined) return false;
    const scenes = scenesOf(cast);
    for (let i = 0; i < MAX_SCENES && thread.refreshClock() < untilMs; i++)
      this.#play(cast, scenes[i % scenes.length]);
    cast.leave();
    return true;
  }

  /** Whether every message is sure to stay on the fast paths. On any other it would leave traces. */
  #hasRoom(): boolean {
    const { thread, hooks, outbox, checkpoints } = this.#parts;
    const { plan, ports, view } = thread;
    const { journal } = hooks;
    return (
      ports.overhear === undefined &&
      thread.suspect < 0 &&
      outbox.isClear &&
      plan.maxPayloadBytes >= MESSAGE_BYTES &&
      plan.bounds.maxMessages >= SCENE_MESSAGES &&
      plan.bounds.maxBytes >= SCENE_BYTES &&
      view.overflow.isEmpty &&
      view.custody.hasShareLeft(1 / 4, checkpoints.words) &&
      (journal === undefined ||
        (journal.flush?.holdsTurns === false && journal.hasRoomFor([SCENE_BYTES])))
    );
  }

  #scenesOfActs(cast: Cast, slot: number, message: unknown): Scene[] {
    const { thread, outbox } = this.#parts;
    const { placement, lanes } = thread.view;
    const { actors, receivers } = cast;
    const acts = (targetOf: (actor: number) => number) => (): void => {
      cast.direct(targetOf);
      this.#acts(cast, slot, message);
    };
    const mayTell = (target: number): boolean =>
      actors.every((actor) => outbox.isPlain(actor, target));
    const hasRoomTo = (host: number): boolean =>
      lanes.bulkTo[host]?.hasRoomFor(SCENE_BYTES) === true;
    const scenes = [acts(() => NOBODY)];
    if (outbox.hasNoPosts && hasRoomTo(MAIN)) scenes.push(acts(() => THE_APP));
    if (!receivers.every(({ self }) => mayTell(self))) return scenes;
    scenes.push(acts((actor) => receivers[actor % receivers.length].self));
    scenes.push(() => this.#arrivals(cast));
    const stranger = placement.findLastIndex((host) => host !== thread.view.thread);
    if (placement[stranger] !== MAIN && hasRoomTo(placement[stranger]) && mayTell(stranger))
      scenes.push(acts(() => stranger));
    return scenes;
  }

  #play(cast: Cast, scene: Scene): void {
    const { thread, hooks, outbox, turnRunner } = this.#parts;
    const parts = [
      thread,
      thread.view.traces,
      thread.view.lanes,
      hooks.journal?.flush,
      outbox,
      turnRunner,
    ];
    const undos = parts.map((part) => part?.beginRehearsal());
    cast.reset();
    scene();
    cast.reset();
    for (const undo of undos) undo?.();
  }

  #acts({ first, receivers }: Cast, slot: number, message: unknown): void {
    const { burst } = this.#parts.turnRunner;
    // The list of acts grows now, because a new one at T would discard the code that fills it.
    const { from, to } = this.#parts.cells.range;
    burst.begin();
    burst.eagerUntilMs = NEVER;
    for (let i = 0; i < REPEATS; i++) {
      burst.unnoted.reserve(Math.max(ACTORS, to - from));
      burst.acts(slot, message, first, ALL_ACTORS, NEVER);
      this.#serve(receivers);
    }
    burst.abandon();
  }

  #arrivals(cast: Cast): void {
    this.#fillMailboxes(cast);
    this.#serve(cast.receivers);
  }

  #heldTells(cast: Cast): void {
    const { thread, inbox } = this.#parts;
    const { mailboxes } = thread;
    const tells: number[] = [];
    this.#fillMailboxes(cast);
    for (const { self } of cast.receivers)
      for (let slot = mailboxes.pop(self); slot !== EMPTY; slot = mailboxes.pop(self))
        inbox.embargoed.hold(tells, slot);
    // The tells for a receiver that has other messages take another way.
    this.#fillMailboxes({ ...cast, receivers: cast.receivers.slice(-1) }, 1);
    inbox.embargoed.release(tells);
  }

  /** Accepts tells as if they came from another thread. */
  #fillMailboxes(
    { first, receivers, values }: Pick<Cast, "first" | "receivers" | "values">,
    count: number = REPEATS * ACTORS,
  ): void {
    const { thread, hooks, inbox } = this.#parts;
    const { codec, view, nowMs } = thread;
    const frame = this.#frame;
    const header = { ...emptyHeader(), kind: FrameKind.TELL, priority: DEFAULT_PRIORITY };
    header.source = first;
    header.sequence = REHEARSED;
    header.createdMs = nowMs;
    header.operation = hooks.journal?.origin ?? 0;
    header.flags = hooks.journal === undefined ? 0 : FrameFlag.MARKED;
    for (let i = 0; i < count; i++) {
      header.target = receivers[i % receivers.length].self;
      header.payload = codec.encode(values[i % values.length]);
      writeHeader(frame.words, frame.doubles, 0, FRAME_BYTES + header.payload, header);
      codec.copyTo(frame, Frame.data(0), header.payload);
      inbox.accept(frame, 0, 0, view.lanes.incoming[view.lanes.incoming.length - 1]);
    }
  }

  #serve(receivers: Cast["receivers"]): void {
    const from = receivers[0].self;
    this.#parts.turnRunner.serveBrief({ from, to: from + receivers.length }, NEVER, NEVER);
  }
}
