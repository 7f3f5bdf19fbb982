/** The parent's side of `child-protocol.ts`: stopping children. */
import { coordinatorOfName } from "../../actors/thread/addresses.ts";
import type { AskOptions } from "../../api/actor/context.ts";
import { type Call, type ErrorReply, errorIn } from "../../api/named/call.ts";
import { Deferred } from "../../platform/promises.ts";
import { fetchedAnswer, largeReplyOf } from "../calls/large-results.ts";
import { retryDelayMs } from "../thread.ts";
import { NO_CHILD, REQUEST_PRIORITY, requestMessage, statusOf } from "./child-protocol.ts";
import type { Wait } from "./history.ts";
import type { ChildRef, Entry } from "./records.ts";
import type { Run, RunParts } from "./run.ts";
import { sleepFor } from "./sleeps.ts";
import { isChildTrouble } from "./trouble.ts";

/** The calls of one `ctx.all`. */
export interface ChildGroup {
  readonly kind: string;
  readonly action: string;
  /** Aborts the calls, and resolves with the keys of the agents that may have begun theirs. */
  close(): Promise<readonly string[]>;
}

/** Calls of one group that are being cancelled at a time. */
const OPEN_CANCELLATIONS = 512;

/** The children of one attempt of a run. */
export class Children {
  /** Resolves at the next notice that a child has ended. */
  notice: Deferred<void> = new Deferred();
  readonly #parts: RunParts;
  readonly #run: Run;
  /** The entries that have a child, with the wait of this attempt if there is one. */
  readonly #waits = new Map<Entry, Wait | undefined>();
  /** Each resolves with the child's reply if it finished after all, and otherwise with undefined. */
  readonly #stops = new Map<Entry, Promise<unknown>>();
  readonly #stopped = new Set<Entry>();
  readonly #groups = new Map<Entry, ChildGroup>();

  constructor(parts: RunParts, run: Run) {
    this.#parts = parts;
    this.#run = run;
    for (const entry of run.stored?.entries ?? [])
      if (entry.child !== undefined) this.#waits.set(entry, undefined);
  }

  /** Notes the wait for an entry's child. After a stop, that is a new child. */
  add(wait: Wait): void {
    const entry = wait.entry as Entry;
    this.#waits.set(entry, wait);
    if (this.#stopped.delete(entry)) this.#stops.delete(entry);
  }

  /** Notes the wait for an `all`, whose calls are then stopped like children. */
  addGroup(wait: Wait, group: ChildGroup): void {
    this.#groups.set(wait.entry as Entry, group);
    this.add(wait);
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
    const { log, id: runId } = this.#run;
    const first = `${id ?? `${runId} ${position}`} ${log?.record.keySuffix ?? 0}`;
    return child?.key ?? (stops === undefined ? first : `${first} ${stops}`);
  }

  /**
   * Stops the children that have no outcome, and returns whether all have ended. One that has finished after all settles
   * its wait. The others' waits are left to the interruption.
   */
  stopAll(): boolean {
    const open = this.#open().filter((entry) => !this.#stopped.has(entry));
    for (const entry of open.filter((each) => !this.isStopping(each)))
      void this.stop(entry).then((reply) => {
        const wait = this.#waits.get(entry);
        if (reply !== undefined) wait?.history.settle(wait, false, wait.outcomeFor(reply));
        this.#run.continueSoon();
      });
    return open.length === 0;
  }

  /** Resolves when the children whose entries match have ended. */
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

  /** The key stays the same for a later attempt, because some agents may have finished. */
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
    // After a crash, the next attempt must not take the cancelled child's result for an ordinary one.
    entry.isStopping = true;
    run.touch(entry);
    await run.flushSoon();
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
   * Asks about a child or cancels it, until its agent has answered. Resolves with a status, the child's own reply, or
   * undefined from a node of an earlier release. With `timeoutMs`, no answer in that time counts as no child.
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

  /** Remembers if a reply shows that the entry's child is stored. */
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
        // The agent could not be reached, so its child may still be running.
      }
      await sleepFor(transaction, retryDelayMs(failures)).catch(() => {});
    }
    return NO_CHILD;
  }

  /** Resolves with the reply to a message, or {@link NO_ANSWER}. The action's default deadline stays away meanwhile. */
  async ask(message: Call, options: AskOptions): Promise<unknown> {
    const { transaction } = this.#run;
    const target = coordinatorOfName(this.#parts.thread.view.topology, message[0]);
    transaction.openWaits++;
    try {
      let answer = await this.#parts.largeArguments.ask(transaction.cell, target, message, options);
      const large = largeReplyOf(answer);
      if (large !== undefined) answer = await fetchedAnswer(this.#parts, target, large);
      return answer.state === 1 ? answer.value : NO_ANSWER;
    } finally {
      transaction.endWait();
    }
  }
}

/** What {@link Children.ask} gives if the message has expired. */
export const NO_ANSWER: unique symbol = Symbol("no answer");
