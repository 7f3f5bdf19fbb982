/**
 * The promises of `later` that have not settled. They exist only in their worker's heap, so a stop waits for them, and
 * their loss is logged. Their numbers are in shared memory, where main and the thread's successor read them.
 */
import { deadlineError, type MeshError } from "../../base/api/actor/errors.ts";
import type { SuspendedWait } from "../../base/coordination/deadlocks/wait-edges.ts";
import { CONTROL_OPEN_LATERS } from "../../mailbox/layout.ts";
import type { OriginId } from "../../mailbox/origin-id.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { ThreadView } from "../thread/memory.ts";
import type { AgentCell, TurnEnvelope } from "./cell.ts";

const LOST =
  "their results are lost, and only durable messages and the tells of stored turns are kept";

/** Reports the promises that were collected. It must not keep a `later` alive, whose agent's state may refer to the promise. */
const collected = new FinalizationRegistry<WeakRef<OpenLater>>((later) =>
  later.deref()?.onCollected?.(),
);

/** How a `later` ends: with its promise's outcome once its changes are saved, or `lost` if that cannot happen. */
export type LaterEnd = "resolved" | "refused" | "rejected" | "lost";

/** A tell from an agent to itself, which may be part of a loop: see `start-tells.ts`. */
export interface OwnTell {
  readonly message: unknown;
  /** Identifies the last run of `init` or `restore` whose equal tell was left out. */
  matchedBy?: object | undefined;
  /** Sends that tell after all. */
  resend?: () => unknown;
}

/** A message whose turn has returned `later`, with what its continuations get from `ctx`. */
export class OpenLater {
  /** Whether its answer stays inside the mesh. */
  isAskedByAgent = false;
  readonly cell: AgentCell;
  readonly envelope: TurnEnvelope;
  /** In ms of the mesh clock; Infinity without one. */
  readonly deadlineMs: number;
  /** For an ask: its sender, sequence number and creation time, by which an abort names it. */
  readonly ask: OriginId | undefined;
  /** The wait of the turn that has asked, if there is one. */
  wait: SuspendedWait | undefined = undefined;
  /** Its promise is that of an ask, so it runs none of the agent's code. */
  readonly isRelay: boolean;
  /** Called if the promise is collected after {@link release}, so that it can never settle. */
  onCollected: (() => void) | undefined = undefined;
  /** Gives the asker an error, if it still waits. */
  fail: ((error: unknown) => void) | undefined = undefined;
  ownTell: OwnTell | undefined = undefined;
  /** Set if its message is unfinished: see `later-messages.ts`. */
  finishMessage: ((end: LaterEnd) => void) | undefined = undefined;
  /** A rollback has dropped changes that may be those of this promise. */
  mayHaveLostChange = false;
  /** Set once the state has been replaced: whether a continuation has changed the old one since. */
  hasChangedOldState: (() => boolean) | undefined = undefined;
  #promise: Promise<unknown> | undefined;
  #controller: AbortController | undefined;
  #abortReason: MeshError | undefined;
  /** The signal once it has aborted. It is held weakly, because its listeners may refer to the promise. */
  #aborted: WeakRef<AbortSignal> | undefined;

  /** Call while its turn is still open. */
  constructor(cell: AgentCell, promise: Promise<unknown>, ask: OriginId | undefined) {
    this.cell = cell;
    this.envelope = cell.envelope;
    this.envelope.detach();
    this.deadlineMs = cell.deadlineMs;
    this.ask = ask;
    this.isRelay = cell.more.lastAsk === promise;
    this.#promise = promise;
    this.#controller = cell.more.controller;
  }

  get signal(): AbortSignal {
    if (this.#abortReason === undefined) {
      this.#controller ??= new AbortController();
      return this.#controller.signal;
    }
    const signal = this.#aborted?.deref() ?? AbortSignal.abort(this.#abortReason);
    this.#aborted = new WeakRef(signal);
    return signal;
  }

  /** Aborts {@link signal}; by default for its deadline. */
  abort(reason: MeshError = deadlineError()): void {
    this.#abortReason ??= reason;
    this.release();
    const controller = this.#controller;
    if (controller === undefined) return;
    this.#controller = undefined;
    this.#aborted = new WeakRef(controller.signal);
    controller.abort(reason);
  }

  /** Call when no sender waits for the promise. From then on, only the agent's own code keeps it alive. */
  release(): void {
    if (this.#promise !== undefined) collected.register(this.#promise, new WeakRef(this));
    this.#promise = undefined;
  }
}

/** The open laters of one incarnation. It has this object only while there are any. */
export class OpenLaters {
  readonly all: Set<OpenLater> = new Set();
  /** The number of them whose asker waits. */
  owed = 0;
  /** The number of them whose message is unfinished. */
  unfinished = 0;
  /** What continues when the agent's suspended turn has ended. */
  afterTurn: (() => void)[] = [];
  /** Set while a turn is suspended: whether the state has changed since that turn first waited. */
  hasChangedSinceSuspension: (() => boolean) | undefined = undefined;
}

/** Gives a `later` to the `ctx` of its turn and counts it, until {@link closeLater} or the end of its incarnation. */
export function openLater(later: OpenLater): OpenLaters {
  const { cell } = later;
  const { more } = cell;
  more.laters ??= new OpenLaters();
  more.laters.all.add(later);
  if (cell.turnContext !== undefined) cell.turnContext.later = later;
  count(cell, 1);
  return more.laters;
}

/** Has {@link closeLater} finish the message of a `later`, unless `finishMessage` is undefined. */
export function keepMessage(later: OpenLater, finishMessage: OpenLater["finishMessage"]): void {
  later.finishMessage = finishMessage;
  if (finishMessage !== undefined) (later.cell.more.laters as OpenLaters).unfinished++;
}

/** Call when a `later` has ended. */
export function closeLater(later: OpenLater, end: LaterEnd): void {
  const { cell } = later;
  const { laters } = cell.more;
  if (laters?.all.delete(later) !== true) return;
  if (later.finishMessage !== undefined) laters.unfinished--;
  later.finishMessage?.(end);
  if (laters.all.size === 0) cell.more.laters = undefined;
  count(cell, -1);
  if (end === "lost") later.ownTell?.resend?.();
}

function count({ host, self }: AgentCell, change: number): void {
  const { control, openLaters } = host.thread.view;
  openLaters[self] += change;
  Atomics.add(control, CONTROL_OPEN_LATERS, change);
}

/** Aborts and logs the open promises of an incarnation that has ended. Their askers get `error`. */
export function abandonLaters(cell: AgentCell, ending: string, error: MeshError): void {
  const all = [...(cell.extras?.laters?.all ?? [])];
  if (all.length === 0) return;
  for (const later of all) {
    later.abort(error);
    later.fail?.(error);
    closeLater(later, "lost");
  }
  const text = `the agent was ${ending} with promises of later() open; ${LOST}`;
  cell.host.thread.ports.log.warn({ actor: cell.label, count: all.length }, text);
}

/** The same for the promises of a thread's dead predecessor. */
export function abandonPredecessorLaters({ view, ports }: ThreadContext): void {
  const count = Atomics.exchange(view.control, CONTROL_OPEN_LATERS, 0);
  if (count === 0) return;
  for (let row = 0; row < view.openLaters.length; row++)
    if (view.placement[row] === view.thread) view.openLaters[row] = 0;
  const fields = { worker: view.thread, count };
  ports.log.warn(fields, `the worker died with promises of later() open; ${LOST}`);
}

/** Whether any thread of this process has an open promise. */
export function hasOpenLaters({ threadDoubles }: ThreadView): boolean {
  return threadDoubles.some(({ buffer, byteOffset }) => {
    const control = new Int32Array(buffer, byteOffset, CONTROL_OPEN_LATERS + 1);
    return Atomics.load(control, CONTROL_OPEN_LATERS) > 0;
  });
}
