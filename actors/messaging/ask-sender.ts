import type { AskOptions } from "../../base/api/actor/context.ts";
import type { Answer } from "../../base/api/actor/result.ts";
import { NO_EDGE, type Wait } from "../../base/coordination/deadlocks/wait-edges.ts";
import { STARTING } from "../../base/coordination/registry/agent-state.ts";
import type { AgentCell } from "../cell/cell.ts";
import { isAtMessage } from "../cell/current-message.ts";
import { DEFAULT_PRIORITY } from "../sending/fast-sender.ts";
import type { Outbox } from "../sending/outbox.ts";
import { checkAskOptions, deadlineAfter } from "../sending/send-options.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { Aborts, Recall } from "./aborts.ts";
import { confirmCycle, cycleError } from "./ask-cycles.ts";
import { type CapabilityGuard, isEnclosing } from "./capability-guard.ts";
import type { PendingAsks } from "./pending-asks.ts";

/** Default of `ask`'s timeout, ms. */
export const DEFAULT_ASK_MS = 5000;

/** The functions that settle the promise that was made last with {@link keepSettlers}. */
let resolveLast: (answer: Answer) => void;
let rejectLast: (error: unknown) => void;

/** One executor for all promises: a closure for each would double what an ask allocates. */
function keepSettlers(resolve: typeof resolveLast, reject: typeof rejectLast): void {
  resolveLast = resolve;
  rejectLast = reject;
}

/** The options of an ask, and whether it is a delegated task. */
export interface TaskAskOptions extends AskOptions {
  readonly isTask?: boolean;
}

/** The options of an ask whose sender needs its id: see `AnswerKeeper`. */
export interface KeptAskOptions extends AskOptions {
  /** Called with the ask's id, before its message is sent. */
  readonly onOpen?: ((id: number) => void) | undefined;
  /**
   * Called after the send. `recall` aborts the ask at its agent, but leaves it open: it then ends with its turn's
   * answer, or with UndeliverableError if no turn had begun. The other two identify the ask for `Aborts.recall`.
   */
  readonly onSent?: (recall: Recall, sequence: number, createdMs: number) => void;
}

/** The collaborators of {@link AskSender}. */
export interface AskSenderParts {
  readonly thread: ThreadContext;
  readonly outbox: Outbox;
  readonly asks: PendingAsks;
  readonly aborts: Aborts;
  readonly capabilityGuard: CapabilityGuard;
}

/** Sends asks, for agents and for callers outside the mesh, and keeps the wait graph. */
export class AskSender {
  readonly #thread: ThreadContext;
  readonly #outbox: Outbox;
  readonly #asks: PendingAsks;
  readonly #aborts: Aborts;
  readonly #capabilityGuard: CapabilityGuard;

  constructor({ thread, outbox, asks, aborts, capabilityGuard }: AskSenderParts) {
    this.#thread = thread;
    this.#outbox = outbox;
    this.#asks = asks;
    this.#aborts = aborts;
    this.#capabilityGuard = capabilityGuard;
  }

  /**
   * Registers and sends an ask from an agent, or (without a cell) from outside the mesh. `onOpen` gets the ask's id, by
   * which the target's worker knows it. `tag` is that of the target's ref, if the target was given as a ref.
   */
  open(
    asker: number,
    target: number,
    message: unknown,
    options: TaskAskOptions | undefined,
    cell: AgentCell | undefined,
    tag: number | undefined,
    onOpen?: (ask: number) => void,
  ): Promise<Answer> {
    const { view } = this.#thread;
    const signal = options?.signal;
    checkAskOptions(options);
    if (signal?.aborted) return Promise.reject(signal.reason);
    let sent = message;
    if (isEnclosing(options)) {
      const enclosed = this.#capabilityGuard.enclose(asker, target, message, options, "ask");
      if ("type" in enclosed) return Promise.resolve({ state: -1, conflict: enclosed });
      sent = enclosed;
    }
    let edge = -1;
    // If the target child has ended, add no wait edge to the new child in its row.
    const hasEnded =
      target >= view.topology.spawnBase &&
      tag !== undefined &&
      tag !== view.registry.childTag[target];
    let cycle: number[] | undefined;
    // An ask from a callback between turns blocks no turn, nor does one that belongs to a `later`.
    const mayWait =
      cell !== undefined &&
      options?.detached !== true &&
      (cell.slot !== 0 || view.registry.state[asker] === STARTING);
    if (mayWait && !hasEnded) {
      edge = view.waits.add(asker, target);
      cycle = view.waits.findCycle(asker, target);
      if (cycle !== undefined && edge === NO_EDGE)
        return Promise.reject(cycleError(view, [...cycle, asker]));
      cell.more.hasWaits = true;
      view.registry.waitsOn[asker] = target;
    }
    const { nowMs } = this.#thread;
    const deadlineMs = deadlineAfter(nowMs, options?.timeoutMs ?? DEFAULT_ASK_MS);
    // With a TTL, the message may expire before the ask times out.
    const expiresMs = earlier(deadlineMs, deadlineAfter(nowMs, options?.ttlMs));
    const priority = options?.priority ?? DEFAULT_PRIORITY;
    const answer = new Promise(keepSettlers);
    const resolve = resolveLast;
    const reject = rejectLast;
    if (cell !== undefined && cell.slot !== 0) cell.more.lastAsk = answer;
    let id = 0;
    try {
      const waiting = cell === undefined ? -1 : asker;
      id = this.#asks.open(waiting, edge, nowMs, deadlineMs, resolve, reject, target);
      onOpen?.(id);
      const outbox = this.#outbox;
      const sequence = options?.isTask
        ? outbox.askTask(asker, target, sent, priority, id, expiresMs, cell, edge, tag)
        : outbox.ask(asker, target, sent, priority, id, expiresMs, cell, edge, tag);
      if (signal !== undefined) this.#abortWith(signal, id, asker, target, sequence, nowMs);
      (options as KeptAskOptions | undefined)?.onSent?.(
        this.#recallOf(id, asker, target, sequence, nowMs),
        sequence,
        nowMs,
      );
      if (cycle !== undefined) this.#refuseCycle(id, { asker, target, edge }, sequence, nowMs);
      if (expiresMs !== deadlineMs) this.#expireAt(expiresMs, id, target, sequence);
    } catch (error) {
      if (id === 0) reject(error);
      else this.#asks.reject(id, error);
    }
    this.#thread.nudge();
    return answer;
  }

  #abortWith(
    signal: AbortSignal,
    id: number,
    asker: number,
    target: number,
    sequence: number,
    createdMs: number,
  ): void {
    this.#asks.abortWith(id, signal, () =>
      this.#aborts.send(asker, target, sequence, createdMs, signal.reason),
    );
  }

  #recallOf(
    id: number,
    asker: number,
    target: number,
    sequence: number,
    createdMs: number,
  ): Recall {
    return (manner) =>
      this.#aborts.recall(asker, target, sequence, createdMs, manner, (error) =>
        this.#asks.reject(id, error),
      );
  }

  #refuseCycle(id: number, wait: Wait, sequence: number, createdMs: number): void {
    confirmCycle(this.#thread, wait, (path) => {
      this.#aborts.send(wait.asker, wait.target, sequence, createdMs);
      this.#asks.reject(id, cycleError(this.#thread.view, path));
    });
  }

  #expireAt(expiresMs: number, id: number, target: number, sequence: number): void {
    this.#asks.expireAt(id, expiresMs, () => isAtMessage(this.#thread, target, sequence));
  }
}

/** The earlier of two deadlines, where 0 means never. */
function earlier(a: number, b: number): number {
  if (a === 0) return b;
  return b === 0 ? a : Math.min(a, b);
}
