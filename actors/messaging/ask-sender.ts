import type { AskOptions } from "../../api/actor/context.ts";
import { AskCycleError } from "../../api/actor/errors.ts";
import type { Answer } from "../../api/actor/result.ts";
import { addressOf } from "../../coordination/address.ts";
import type { ThreadContext } from "../../thread/context.ts";
import type { AgentCell } from "../cell.ts";
import { isAtMessage } from "../current-message.ts";
import type { Aborts } from "./aborts.ts";
import type { CapabilityGuard } from "./capability-guard.ts";
import { isEnclosing } from "./capability-guard.ts";
import type { Outbox } from "./outbox.ts";
import type { PendingAsks } from "./pending-asks.ts";
import { checkAskOptions, deadlineAfter } from "./send-options.ts";

/** Default of `ask`'s timeout, ms. */
export const DEFAULT_ASK_MS = 5000;

/** The collaborators of {@link AskSender}. */
export interface AskSenderParts {
  readonly thread: ThreadContext;
  readonly outbox: Outbox;
  readonly asks: PendingAsks;
  readonly aborts: Aborts;
  readonly capabilityGuard: CapabilityGuard;
}

/** Sends asks, for agents and for callers outside the mesh, and keeps the graph of who waits for whom. */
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
    options: AskOptions | undefined,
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
    if (cell !== undefined && !hasEnded) {
      edge = view.waits.add(asker, target);
      const path = view.waits.findCycle(asker, target);
      if (path !== undefined) {
        view.waits.remove(asker, edge);
        return Promise.reject(
          new AskCycleError([...path, asker].map((index) => addressOf(view.topology, index))),
        );
      }
      view.registry.waitsOn[asker] = target;
    }
    const { nowMs } = this.#thread;
    const deadlineMs = deadlineAfter(nowMs, options?.timeoutMs ?? DEFAULT_ASK_MS);
    // With a TTL, the message may expire before the ask times out.
    const messageDeadlineMs = earlier(deadlineMs, deadlineAfter(nowMs, options?.ttlMs));
    return new Promise((resolveAnswer, rejectAnswer) => {
      const waiting = cell === undefined ? -1 : asker;
      const id = this.#asks.open(
        waiting,
        edge,
        nowMs,
        deadlineMs,
        resolveAnswer,
        rejectAnswer,
        target,
      );
      onOpen?.(id);
      try {
        const priority = options?.priority ?? 1;
        const sequence = this.#outbox.ask(
          asker,
          target,
          sent,
          priority,
          id,
          messageDeadlineMs,
          cell,
          edge,
          tag,
        );
        if (signal !== undefined)
          this.#asks.abortWith(id, signal, () => this.#aborts.send(asker, target, sequence, nowMs));
        if (messageDeadlineMs !== deadlineMs)
          this.#asks.expireAt(id, messageDeadlineMs, () =>
            isAtMessage(this.#thread, target, sequence),
          );
      } catch (error) {
        this.#asks.reject(id, error);
      }
      this.#thread.nudge();
    });
  }
}

/** The earlier of two deadlines, where 0 means never. */
function earlier(a: number, b: number): number {
  if (a === 0) return b;
  return b === 0 ? a : Math.min(a, b);
}
