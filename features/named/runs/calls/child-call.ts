/** The parent's side of `child-protocol.ts`: how a run (the parent) waits for its call of another agent (the child). */
import type { AskOptions } from "../../../../base/api/actor/context.ts";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import { type Call, type ErrorReply, errorIn, resultOf } from "../../../../base/api/named/call.ts";
import { Deferred } from "../../../../base/platform/promises.ts";
import { callOf, type HeaderFields } from "../../calls/call-header.ts";
import { NO_CHILD, RUNNING, statusOf } from "../child-protocol.ts";
import { type Children, NO_ANSWER } from "../children.ts";
import type { Wait } from "../operation.ts";
import type { Run } from "../run.ts";
import { idleUntil } from "../sleeps.ts";
import type { ChildRef, Entry } from "../stored/records.ts";
import { isChildTrouble } from "../trouble.ts";
import type { CallLimits } from "./call-limits.ts";
import { notBegunError, notFinishedError } from "./call-timeouts.ts";
import { backOff } from "./trouble-retries.ts";

/** Minimum time for which an agent keeps the result of a keyed call that changed the agent, ms. */
const REMEMBERED_MS = 86_400_000;
/** Minimum delay before a suspended child is asked again for its result, ms. */
const MIN_WAIT_MS = 1000;

/** Returned in place of a reply if the call must be resent. */
const RESEND = Symbol("resend");
/** Returned in place of a reply if a timeout or an abort came first. */
const LATE = Symbol("late");

/** The arguments and options that the action gave for the call. */
export interface ChildOptions extends CallLimits, Pick<AskOptions, "priority"> {
  readonly header: HeaderFields;
  readonly args: readonly unknown[];
}

/** Sends the child call of one history entry, and waits for its outcome. */
export class ChildCall {
  readonly #run: Run;
  readonly #children: Children;
  readonly #wait: Wait;
  readonly #entry: Entry;
  readonly #child: ChildRef;
  readonly #options: ChildOptions;
  /**
   * Aborts the copy of the call that is in flight, in case the cancel request did not remove it from the child's
   * mailbox.
   */
  readonly #abort = new AbortController();
  /** Whether an earlier copy of the call was sent and has no outcome, so the child may already be running. */
  #mayHaveBegun: boolean;

  /**
   * Construct this before `entry.attempts` is raised for this attempt. If it has been raised and no earlier attempt has
   * sent the call, pass false for `mayBeSent`.
   */
  constructor(run: Run, wait: Wait, options: ChildOptions, mayBeSent = true) {
    const entry = wait.entry as Entry;
    this.#run = run;
    this.#children = run.children;
    this.#wait = wait;
    this.#entry = entry;
    this.#child = entry.child as ChildRef;
    this.#options = options;
    this.#mayHaveBegun = mayBeSent && entry.attempts > 0 && !entry.isUnchanged;
    if (!this.#mayHaveBegun) {
      entry.startedMs = run.wallMs();
      entry.wasChildStored = undefined;
    }
    run.children.add(wait);
  }

  /** Resolves with the child's reply. Rejects with its error, MESH_TIMEOUT, MESH_CALL_UNCERTAIN or the signal's reason. */
  async reply(): Promise<unknown> {
    // In a replay, the run may be interrupted before its code has reached the call again.
    if (this.#children.isInterrupted(this.#entry)) return this.#replyDespiteInterruption();
    const { signal } = this.#options;
    const { dueMs, isStopping } = this.#entry;
    const limit = new Deferred<typeof LATE>();
    const giveUp = (): void => limit.resolve(LATE);
    const leftMs = (dueMs ?? Number.POSITIVE_INFINITY) - this.#run.wallMs();
    const isOver = isStopping || signal?.aborted || leftMs <= 0;
    if (isOver && !this.#mayHaveBegun) throw this.#stopReason();
    const cancelTimer = Number.isFinite(leftMs) ? this.#run.later(leftMs, giveUp) : undefined;
    signal?.addEventListener("abort", giveUp, { once: true });
    const end = (): void => {
      cancelTimer?.();
      signal?.removeEventListener("abort", giveUp);
    };
    if (cancelTimer !== undefined) this.#run.onEnd(end);
    try {
      const reply = isOver ? LATE : await Promise.race([this.#follow(), limit.promise]);
      return this.#wait.outcomeFor(this.#checked(reply === LATE ? await this.#stop() : reply));
    } finally {
      end();
    }
  }

  /** Resolves if the child finishes anyway. Otherwise never settles, because the interruption rejects the wait. */
  async #replyDespiteInterruption(): Promise<unknown> {
    const reply = await this.#children.stop(this.#entry);
    return reply === undefined ? new Promise(() => {}) : this.#wait.outcomeFor(reply);
  }

  async #stop(): Promise<unknown> {
    const reply = await this.#children.stop(this.#entry);
    if (reply !== undefined) return reply;
    this.#abort.abort();
    throw this.#stopReason();
  }

  #stopReason(): unknown {
    const { signal, timeoutMs } = this.#options;
    return signal?.aborted ? signal.reason : notFinishedError(this.#child, timeoutMs);
  }

  #checked(reply: unknown): unknown {
    if (typeof reply !== "object") return reply;
    const { error, isUnchanged } = Object(reply);
    this.#entry.isUnchanged = error !== undefined || isUnchanged;
    resultOf({ state: 1, value: reply }, [this.#child.agent, this.#child.action]);
    return reply;
  }

  /**
   * Whether this call no longer decides the wait's outcome: the wait is settled, the child is being cancelled, or the
   * agent has stopped.
   */
  get #isOvertaken(): boolean {
    const { transaction } = this.#run;
    const isDecided = this.#wait.deliver !== undefined || this.#children.isStopping(this.#entry);
    return isDecided || !transaction.cell.alive;
  }

  /** Sends and resends the call until it has an outcome. Never settles once {@link #isOvertaken} is true. */
  async #follow(): Promise<unknown> {
    const run = this.#run;
    const isOld = this.#mayHaveBegun && run.wallMs() - this.#entry.startedMs > REMEMBERED_MS;
    let reply = isOld ? await this.#recall() : RESEND;
    for (let failures = 0; !this.#isOvertaken;) {
      if (reply !== RESEND) return reply;
      if (run.transaction.isOver) break;
      const { notice } = this.#children;
      try {
        reply = await this.#send();
      } catch (error) {
        if (this.#isOvertaken) break;
        throw error;
      }
      if (this.#isOvertaken) break;
      this.#mayHaveBegun = true;
      const status = statusOf(reply);
      if (status?.child === "waiting") {
        await Promise.race([this.#idleUntil(status.untilMs), notice.promise]);
        this.#wait.idleUntilMs = undefined;
        reply = RESEND;
      } else if (reply === RESEND) await backOff(run, this.#wait, failures++);
    }
    return new Promise(() => {});
  }

  #idleUntil(wakeMs: number): Promise<void> {
    const untilMs = Math.max(wakeMs, this.#run.wallMs() + MIN_WAIT_MS);
    return idleUntil(this.#run, this.#wait, Math.min(untilMs, this.#entry.dueMs ?? untilMs));
  }

  /**
   * For a call so old that its stored result may have expired: resends it only if the called agent still knows it.
   * Otherwise rejects with MESH_CALL_UNCERTAIN.
   */
  async #recall(): Promise<unknown> {
    const reply = await this.#children.request(this.#entry, false);
    const status = statusOf(reply);
    if (reply !== undefined && status?.child !== "none") return status ? RESEND : reply;
    const { agent, action } = this.#child;
    const text = `${agent} may have run ${action} for an earlier attempt of this run, but has no record of that call; check the state of ${agent} before you repeat the call`;
    throw new MeshError("MESH_CALL_UNCERTAIN", text);
  }

  /** Sends one copy. Resolves with the child's reply, the status `waiting`, or {@link RESEND}. */
  async #send(): Promise<unknown> {
    const { priority, beginMs, timeoutMs } = this.#options;
    const { signal } = this.#abort;
    const options = {
      timeoutMs: Number.POSITIVE_INFINITY,
      signal,
      ...(priority !== undefined && { priority }),
    };
    this.#wait.onAbort(() => this.#children.isStopping(this.#entry) && this.#abort.abort());
    const { unanswered } = this.#children;
    unanswered.add(this.#abort);
    const sent = this.#children
      .ask(this.#message(), options)
      .finally(() => unanswered.delete(this.#abort));
    const outcome = sent.then(
      (reply) => this.#onAnswer(reply),
      (error) => this.#onUndelivered(error),
    );
    // Avoid an unhandled rejection if `outcome` fails after this method has returned.
    outcome.catch(() => {});
    if (timeoutMs !== undefined) return outcome;
    // Ask for the child's status every `beginMs`, in case the child has not begun or its answer was lost with a node.
    for (let hasBegun = false; ; hasBegun = true) {
      const early = await this.#within(beginMs, outcome);
      if (early !== LATE) return early;
      if (this.#run.transaction.isOver || this.#isOvertaken) return outcome;
      // On a single node, an agent that does not even answer this request has not been given a row, so a new child has
      // not begun. Otherwise the child may be running somewhere, and the request gets no timeout.
      const mayBeElsewhere = this.#mayHaveBegun || hasBegun || this.#run.hasNodes;
      const asked = this.#children.request(
        this.#entry,
        false,
        mayBeElsewhere ? undefined : beginMs,
      );
      const answered = sent.then(
        (reply) => (statusOf(reply)?.child === "none" ? asked : outcome),
        () => outcome,
      );
      const reply = await Promise.race([answered, asked.then((each) => each ?? RUNNING)]);
      const child = statusOf(reply)?.child;
      if (child === "running") continue;
      if (child !== "none") return reply;
      if (hasBegun) return RESEND;
      throw this.#notBegun(Object(reply).reason);
    }
  }

  #message(): Call {
    const { header, args, beginMs, timeoutMs = beginMs } = this.#options;
    const { agent, action, key } = this.#child;
    const fields: HeaderFields = {
      ...header,
      idempotencyKey: this.#children.keyOf(this.#entry),
      parentRun: this.#run.id,
      timeoutMs,
      ...(key === undefined && { isRunCall: true }),
      ...(this.#mayHaveBegun && { isJoin: true }),
      ...(this.#entry.wasChildStored && { mustJoin: true }),
    };
    return callOf(agent, fields, action, args);
  }

  #onAnswer(reply: unknown): unknown {
    this.#children.noteStatus(this.#entry, reply);
    if (reply === NO_ANSWER || statusOf(reply)?.child === "none") return RESEND;
    const { error, isChildError } = Object(reply);
    if (error === undefined || isChildError) return reply;
    return isChildTrouble(this.#run, errorIn(reply as ErrorReply)) ? RESEND : reply;
  }

  /**
   * Handles an error that came from the delivery and not from the child. The action gets the error only if the child
   * never began.
   */
  async #onUndelivered(error: unknown): Promise<unknown> {
    if (isChildTrouble(this.#run, error)) return RESEND;
    if (this.#isOvertaken) throw error;
    const mayExist = this.#mayHaveBegun || Object(error).code === "MESH_AGENT_FAILED";
    const reply = mayExist ? await this.#children.request(this.#entry, false) : NO_CHILD;
    const status = statusOf(reply);
    if (reply !== undefined && status?.child !== "none") return status ? RESEND : reply;
    this.#entry.isUnchanged = true;
    throw error;
  }

  #notBegun(reason: string | undefined): MeshError {
    this.#abort.abort();
    this.#entry.isUnchanged = true;
    return notBegunError(this.#child, this.#options.beginMs, reason);
  }

  async #within(delayMs: number, work: Promise<unknown>): Promise<unknown> {
    const late = new Deferred<typeof LATE>();
    const cancel = this.#run.later(delayMs, () => late.resolve(LATE));
    try {
      return await Promise.race([work, late.promise]);
    } finally {
      cancel();
    }
  }
}
