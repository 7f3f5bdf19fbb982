/**
 * The parent's side of `child-protocol.ts`: how a run cancels its children, which are its calls of other agents.
 *
 * - A child that catches the cancellation and returns counts as cancelled, so the parent's `await` rejects.
 * - A run stores the keys that its `ctx.all` has selected, up to 8 MiB, and a replay calls the same agents.
 * - After a crash, a stop, a freeze or a `restart` that keeps a child, `ctx.all` is repeated for the same agents. If T
 *   has passed meanwhile, the agents that have not acted yet act at once.
 * - On several nodes, `ctx.all` is also repeated up to twice while some agents have not answered. Each repeat gets the
 *   default timeout again, or what is left of your `timeoutMs`. With `at`, an agent that misses T is `transit`, whether
 *   it was slow or its node was lost.
 * - If `restart` deletes a child, the parent's `await` rejects with `MESH_RUN_NOT_FOUND` or `MESH_AGENT_FAILED`.
 */
import { AskWithdrawal } from "../../../actors/messaging/aborts.ts";
import { coordinatorOfName } from "../../../actors/thread/addresses.ts";
import type { AskOptions } from "../../../base/api/actor/context.ts";
import { type Call, type ErrorReply, errorIn } from "../../../base/api/named/call.ts";
import { Deferred } from "../../../base/platform/promises.ts";
import { fetchedAnswer, largeReplyOf } from "../calls/large-results.ts";
import { retryDelayMs } from "../thread.ts";
import { NO_CHILD, REQUEST_PRIORITY, requestMessage, statusOf } from "./child-protocol.ts";
import type { Wait } from "./operation.ts";
import type { Run, RunParts } from "./run.ts";
import { sleepFor } from "./sleeps.ts";
import type { ChildRef, Entry } from "./stored/records.ts";
import { isChildTrouble } from "./trouble.ts";

/** The calls of one `ctx.all`. */
export interface ChildGroup {
  readonly kind: string;
  readonly action: string;
  /** Aborts the calls, and resolves with the keys of the agents that may have begun theirs. */
  close(): Promise<readonly string[]>;
}

/** Maximum number of concurrent cancel requests for the calls of one `ctx.all`. */
const OPEN_CANCELLATIONS = 512;

/** The children of one attempt of a run. */
export class Children {
  /** Resolves at the next notice that a child has ended. */
  notice: Deferred<void> = new Deferred();
  /** How many messages of {@link ask} have no answer yet. */
  openAsks = 0;
  /** Aborts each call of a child that has no answer yet. */
  readonly unanswered: Set<AbortController> = new Set();
  readonly #parts: RunParts;
  readonly #run: Run;
  /**
   * The history entries that have a child, each with its `Wait` in this attempt. The wait is undefined until the action
   * asks for the entry.
   */
  readonly #waits = new Map<Entry, Wait | undefined>();
  /**
   * The cancellations in progress or done. Each resolves with the child's reply if the child finished anyway, or else
   * with undefined.
   */
  readonly #stops = new Map<Entry, Promise<unknown>>();
  readonly #stopped = new Set<Entry>();
  /** The entries whose children {@link stopAll} cancels. The run's interruption settles their waits. */
  readonly #interrupted = new Set<Entry>();
  readonly #groups = new Map<Entry, ChildGroup>();

  constructor(parts: RunParts, run: Run) {
    this.#parts = parts;
    this.#run = run;
    for (const entry of run.stored?.entries ?? [])
      if (entry.child !== undefined) this.#waits.set(entry, undefined);
  }

  /**
   * Registers the wait for an entry's child. If the entry's earlier child was cancelled, this wait is for a new child.
   * A read, a call without a key and a task without an agent have no child to cancel.
   */
  add(wait: Wait): void {
    const entry = wait.entry as Entry;
    if (entry.child === undefined && !this.#groups.has(entry)) return;
    this.#waits.set(entry, wait);
    if (!this.isInterrupted(entry) && this.#stopped.delete(entry)) this.#stops.delete(entry);
  }

  /**
   * Whether the run's pending interruption cancels the entry's child. Inside a step that cannot be cancelled it does
   * not, because the interruption waits for that step.
   */
  isInterrupted(entry: Entry): boolean {
    return this.#interrupted.has(entry) && this.#run.uncancellableSteps === 0;
  }

  /** Notes the wait for an `all`, whose calls are then stopped like children. */
  addGroup(wait: Wait, group: ChildGroup): void {
    this.#groups.set(wait.entry as Entry, group);
    this.add(wait);
  }

  /**
   * Withdraws the calls that have not begun, for a run that is suspended meanwhile. Otherwise one could begin after the
   * run's timeout or cancellation, which the run notices only in its replay.
   */
  withdraw(): void {
    for (const call of this.unanswered) call.abort(new AskWithdrawal());
  }

  onNotice(): void {
    this.notice.resolve();
    this.notice = new Deferred();
  }

  /** Whether {@link stop} has been called for the entry's present child. */
  isStopping(entry: Entry): boolean {
    return this.#stops.has(entry);
  }

  /** The idempotency key of an entry's child. */
  keyOf({ child, id, position, stops }: Entry): string {
    const { storage, id: runId } = this.#run;
    const first = `${id ?? `${runId} ${position}`} ${storage.log?.record.keySuffix ?? 0}`;
    return child?.key ?? (stops === undefined ? first : `${first} ${stops}`);
  }

  /**
   * Cancels all children that have no outcome, and returns whether all of them have ended. A child that finished anyway
   * settles its wait with its result. The run's interruption rejects the waits of the other children.
   */
  stopAll(): boolean {
    const open = this.#open().filter((entry) => !this.#stopped.has(entry));
    for (const entry of open.filter((each) => !this.isStopping(each))) {
      this.#interrupted.add(entry);
      void this.stop(entry).then((reply) => {
        const wait = this.#waits.get(entry) ?? this.#run.starter.startingWaitOf(entry);
        if (reply !== undefined) wait?.history.settle(wait, false, wait.outcomeFor(reply));
        this.#run.continueSoon();
      });
    }
    return open.length === 0;
  }

  /** Cancels the open children whose entries match, and resolves when they have ended. */
  async stopWhere(matches: (entry: Entry) => boolean): Promise<void> {
    const open = this.#open().filter(matches);
    await Promise.all(open.map((entry) => this.stop(entry)));
  }

  #open(): Entry[] {
    return [...this.#waits.keys()].filter(
      ({ order, attempts }) => order === undefined && attempts > 0,
    );
  }

  /** Cancels a child, and resolves when it has ended: with its reply if it finished after all. Never rejects. */
  stop(entry: Entry): Promise<unknown> {
    const group = this.#groups.get(entry);
    const stop =
      this.#stops.get(entry) ?? (group ? this.#stopGroup(entry, group) : this.#stop(entry));
    this.#stops.set(entry, stop);
    return stop;
  }

  /**
   * Cancels the calls of a `ctx.all`. A later attempt reuses the same idempotency key, because some agents may have
   * finished their call.
   */
  async #stopGroup(entry: Entry, { kind, action, close }: ChildGroup): Promise<undefined> {
    const keys = (await close()).values();
    const caller = this.#run.transaction.activation.name;
    const cancelRest = async (): Promise<void> => {
      for (const key of keys) {
        const agent = `${kind}:${key}`;
        if (agent !== caller) await this.#request({ agent, action }, this.keyOf(entry), true);
      }
    };
    await Promise.all(Array.from({ length: OPEN_CANCELLATIONS }, cancelRest));
    this.#stopped.add(entry);
    this.#run.continueSoon();
    return undefined;
  }

  async #stop(entry: Entry): Promise<unknown> {
    const run = this.#run;
    const wait = this.#waits.get(entry);
    if (wait !== undefined) wait.idleUntilMs = undefined;
    // Store the flag first, so that after a crash the next attempt continues the cancellation instead of treating the
    // child's result as an ordinary one.
    entry.isStopping = true;
    run.touch(entry);
    await run.storage.flushSoon();
    const reply = await this.request(entry, true);
    const hasFinished = typeof reply === "object" && reply !== null && "result" in reply;
    entry.isStopping = undefined;
    entry.isUnchanged = !hasFinished;
    if (!hasFinished) entry.stops = (entry.stops ?? 0) + 1;
    run.touch(entry);
    this.#stopped.add(entry);
    run.continueSoon();
    return hasFinished ? reply : undefined;
  }

  /**
   * Asks for a child's status, or cancels the child, retrying until its agent answers. Resolves with a status, or with
   * the child's own reply. If `timeoutMs` passes without an answer, resolves with `NO_CHILD`.
   */
  async request(entry: Entry, cancels: boolean, timeoutMs?: number): Promise<unknown> {
    const child = entry.child as ChildRef;
    const reply = await this.#request(child, this.keyOf(entry), cancels, timeoutMs);
    this.noteStatus(entry, reply);
    return reply;
  }

  /** Whether an agent of the entry's `all` is still running its call, or has finished it. */
  async hasSurvived(entry: Entry, child: ChildRef): Promise<boolean> {
    const reply = await this.#request(child, this.keyOf(entry), false);
    const status = statusOf(reply);
    return status === undefined ? "result" in Object(reply) : status.child !== "none";
  }

  /** If a reply shows that the child's agent has stored the child run, notes that in the entry. */
  noteStatus(entry: Entry, reply: unknown): void {
    if (entry.wasChildStored || Object(reply).isStored !== true) return;
    entry.wasChildStored = true;
    this.#run.touch(entry);
  }

  async #request(
    { agent, action }: ChildRef,
    key: string,
    cancels: boolean,
    timeoutMs: number = Number.POSITIVE_INFINITY,
  ): Promise<unknown> {
    const { transaction, id } = this.#run;
    const message = requestMessage(agent, id, { cancels, action, key });
    for (let failures = 0; !transaction.isOver && transaction.cell.alive; failures++) {
      try {
        const reply = await this.ask(message, { priority: REQUEST_PRIORITY, timeoutMs });
        if (reply === NO_ANSWER) return NO_CHILD;
        if (Object(reply).error === undefined) return reply;
        const error = errorIn(reply as ErrorReply);
        if (Object(reply).isChildError || !isChildTrouble(this.#run, error)) return reply;
      } catch {
        // The agent could not be reached, so the child may still be running. Retry.
      }
      await sleepFor(transaction, retryDelayMs(failures)).catch(() => {});
    }
    return NO_CHILD;
  }

  /**
   * Sends a message, and resolves with the reply or with {@link NO_ANSWER}. The action's default deadline is postponed
   * meanwhile.
   */
  async ask(message: Call, options: AskOptions): Promise<unknown> {
    const { transaction } = this.#run;
    const target = coordinatorOfName(this.#parts.thread.view.topology, message[0]);
    transaction.waits.open++;
    this.openAsks++;
    try {
      let answer = await this.#parts.largeArguments.ask(transaction.cell, target, message, options);
      const large = largeReplyOf(answer);
      if (large !== undefined) answer = await fetchedAnswer(this.#parts, target, large);
      return answer.state === 1 ? answer.value : NO_ANSWER;
    } finally {
      this.openAsks--;
      transaction.endWait();
    }
  }
}

/** What {@link Children.ask} gives if the message has expired. */
export const NO_ANSWER: unique symbol = Symbol("no answer");
