/** `mesh.every`: runs one `all` in each period. */
import { thrownMessage } from "../../api/actor/error-details.ts";
import { InvalidOptionError, MeshError, MeshStoppedError } from "../../api/actor/errors.ts";
import type { AllResult } from "../../api/named/all.ts";
import type { EveryOptions, Overrun, Ticker } from "../../api/named/every.ts";
import type { KindOutline } from "../../api/named/named-agents.ts";
import type { NamedMain } from "../main.ts";
import { type GroupCall, groupHandle, type TickCall } from "./group-calls.ts";
import { checkAllOptions, WINDOW_MS } from "./group-runner.ts";

const MAX_PERIOD_MS = 86_400_000;
/** The longest time by which a tick is sent ahead, ms. An agent that becomes active after that joins the next tick. */
const PLAIN_LEAD_MS = 250;
const PREPARED_LEAD_MS = 30_000;
/** Ticks that may wait for slow agents at once. At this limit, further ticks are overruns. */
const MAX_OPEN = 32;
/** The least time between two log lines about the same kind of problem, ms. */
const LOG_EVERY_MS = 10_000;

type Run = (call: GroupCall) => Promise<unknown>;

/** A tick that has begun and has no result yet. */
interface OpenTick {
  readonly dueMs: number;
  readonly controller: AbortController;
  /** Whether the agent in a row has yet to finish it; undefined until it is sent. */
  isPending: ((row: number) => boolean) | undefined;
  ended: Promise<void>;
}

/** The handle of `every`. Throws InvalidOptionError. Its methods throw MeshStoppedError, and for unusable arguments. */
export function everyHandle(
  main: NamedMain,
  outline: KindOutline,
  periodMs: number,
  options: EveryOptions | undefined,
  run: Run,
): object {
  if (!(typeof periodMs === "number" && periodMs >= 1 && periodMs <= MAX_PERIOD_MS))
    throw new InvalidOptionError("periodMs", periodMs, `a number from 1 to ${MAX_PERIOD_MS}`);
  const handle = groupHandle("every", outline, options, (call) => {
    if (!main.isRunning) throw new MeshStoppedError();
    const { codec } = main.thread;
    const args = codec.decodeOwn(codec.encode(call.args, "arguments")) as unknown[];
    const prepares = outline.remote === true || outline.actions[call.action].prepares === true;
    return new TickLoop(main, { ...call, args }, periodMs, prepares, run);
  });
  checkAllOptions(options ?? {}, main.thread.ports.clock.nowMs());
  return handle;
}

/**
 * Each tick is an operation whose T is a whole number of periods after the start. An agent has at most one unfinished
 * tick: later ones leave it out, so nothing piles up in its mailbox and the other agents keep their pace.
 */
class TickLoop implements Ticker {
  ticks = 0;
  overruns = 0;
  isStopped = false;
  readonly #main: NamedMain;
  readonly #call: GroupCall;
  readonly #options: EveryOptions;
  readonly #periodMs: number;
  readonly #run: Run;
  readonly #open = new Set<OpenTick>();
  readonly #loggedMs = new Map<string, number>();
  readonly #unlisten: () => void;
  /** Ends the current sleep. */
  #wake: (() => void) | undefined;

  constructor(main: NamedMain, call: GroupCall, periodMs: number, prepares: boolean, run: Run) {
    this.#main = main;
    this.#call = call;
    this.#options = call.options;
    this.#periodMs = periodMs;
    this.#run = run;
    this.#unlisten = main.listeners.on("state", () => main.isRunning || this.stop());
    call.options.signal?.addEventListener("abort", this.stop);
    if (call.options.signal?.aborted === true) this.stop();
    const leadMs = prepares
      ? Math.min(0.9 * periodMs, PREPARED_LEAD_MS)
      : Math.min(periodMs / 2, PLAIN_LEAD_MS);
    void this.#loop(this.#nowMs(), leadMs);
  }

  readonly stop = async (): Promise<void> => {
    this.isStopped = true;
    this.#unlisten();
    this.#options.signal?.removeEventListener("abort", this.stop);
    this.#wake?.();
    const nowMs = this.#nowMs();
    for (const { dueMs, controller } of this.#open) if (dueMs > nowMs) controller.abort();
    await Promise.all([...this.#open].map(({ ended }) => ended));
  };

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #loop(startMs: number, leadMs: number): Promise<void> {
    const periodMs = this.#periodMs;
    let previous: OpenTick | undefined;
    for (let tick = 1; !this.isStopped; tick++) {
      const dueMs = startMs + tick * periodMs;
      await this.#sleep(dueMs - leadMs);
      // Agents may use most of a period, so the previous tick gets until shortly before this one.
      if (previous !== undefined && this.#open.has(previous))
        await this.#sleep(dueMs - leadMs / 4, previous.ended);
      if (this.isStopped) return;
      // After a stall, continue with the tick that is nearest to now.
      const missed = Math.max(0, Math.round((this.#nowMs() - dueMs) / periodMs));
      if (missed > 0) this.#overrun({ tick, ticks: missed, keys: undefined });
      tick += missed;
      if (!this.isStopped) previous = this.#begin(tick, startMs + tick * periodMs);
    }
  }

  /** Resolves at `untilMs`, when `sooner` does, or at a stop. */
  #sleep(untilMs: number, sooner?: Promise<void>): Promise<void> {
    const { thread } = this.#main;
    return new Promise((resolve) => {
      if (this.isStopped) return resolve();
      const timer = thread.wheel.schedule(untilMs, { onTimer: () => resolve() }, 0);
      this.#wake = () => {
        thread.wheel.cancel(timer);
        resolve();
      };
      sooner?.then(this.#wake);
      thread.nudge();
    });
  }

  #begin(tick: number, dueMs: number): OpenTick | undefined {
    const earlier = [...this.#open];
    if (earlier.length >= MAX_OPEN || earlier.some(({ isPending }) => isPending === undefined)) {
      this.#overrun({ tick, ticks: 1, keys: undefined });
      return undefined;
    }
    const controller = new AbortController();
    const open: OpenTick = { dueMs, controller, isPending: undefined, ended: Promise.resolve() };
    const { windowMs = Math.max(WINDOW_MS, this.#periodMs) } = this.#options;
    const options = { ...this.#options, windowMs, signal: controller.signal };
    const own: TickCall = {
      dueMs,
      isBehind: (row) => earlier.some((each) => this.#open.has(each) && each.isPending?.(row)),
      onBehind: (keys) => this.#overrun({ tick, ticks: 1, keys }),
      onScatter: (isPending) => {
        open.isPending = isPending;
        // Otherwise each open tick would keep all earlier ones in memory.
        earlier.length = 0;
      },
    };
    this.#open.add(open);
    open.ended = this.#run({ ...this.#call, options, tick: own })
      .finally(() => this.#open.delete(open))
      .then(
        (result) => this.#onResult(result as AllResult<unknown>, tick),
        (error) => this.#onError(error, tick),
      );
    return open;
  }

  #onResult(result: AllResult<unknown>, tick: number): void {
    this.ticks++;
    const { onTick } = this.#options;
    if (onTick !== undefined) this.#callBack(() => onTick(result, tick));
    if (onTick !== undefined || result.failed === 0) return;
    for (const [key, outcome] of result.outcomes) {
      if (outcome.status !== "failed") continue;
      const fields = { tick, failed: result.failed, key, error: outcome.error.message };
      this.#log("the action of a tick failed", fields);
      return;
    }
  }

  #onError(error: unknown, tick: number): void {
    if (this.isStopped) return;
    const { onError } = this.#options;
    if (error instanceof MeshError && error.code === "MESH_NOBODY_IN_TIME")
      this.#overrun({ tick, ticks: 1, keys: undefined });
    else if (onError !== undefined) this.#callBack(() => onError(error, tick));
    else this.#log("a tick could not be sent", { tick, error: thrownMessage(error, 500) });
  }

  #overrun(overrun: Overrun): void {
    this.overruns += overrun.ticks;
    const { onOverrun } = this.#options;
    const { tick, keys } = overrun;
    if (onOverrun !== undefined) this.#callBack(() => onOverrun(overrun));
    else {
      const fields = { tick, overruns: this.overruns, keys: keys?.slice(0, 10) };
      this.#log(
        "agents missed a tick because of an overrun; shorten the action or lengthen the period",
        fields,
      );
    }
  }

  async #callBack(callback: () => unknown): Promise<void> {
    try {
      await callback();
    } catch (error) {
      this.#log("a callback of `every` threw", { error: thrownMessage(error, 500) });
    }
  }

  #log(text: string, fields: object): void {
    const nowMs = this.#nowMs();
    if (nowMs - (this.#loggedMs.get(text) ?? Number.NEGATIVE_INFINITY) < LOG_EVERY_MS) return;
    this.#loggedMs.set(text, nowMs);
    const { kind, action } = this.#call;
    this.#main.thread.ports.log.warn({ kind, action, periodMs: this.#periodMs, ...fields }, text);
  }

  #nowMs(): number {
    return this.#main.thread.ports.clock.nowMs();
  }
}
