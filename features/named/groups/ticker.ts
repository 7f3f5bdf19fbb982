/** `mesh.every`: runs one `all` in each period. */
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { InvalidOptionError, MeshError, MeshStoppedError } from "../../../base/api/actor/errors.ts";
import type { AllResult } from "../../../base/api/named/all.ts";
import type { EveryOptions, Overrun, Ticker } from "../../../base/api/named/every.ts";
import type { KindOutline } from "../../../base/api/named/named-agents.ts";
import type { NamedMain } from "../main.ts";
import { type GroupCall, groupHandle, type TickCall } from "./group-calls.ts";
import { checkAllOptions, WINDOW_MS } from "./group-runner.ts";

/** Longest period of `mesh.every`, ms. */
const MAX_PERIOD_MS = 86_400_000;
/**
 * The maximum time by which a tick is sent before its T, ms: for a plain action, and for one that prepares. An agent
 * that becomes active after a tick was sent joins the next tick.
 */
const PLAIN_LEAD_MS = 250;
const PREPARED_LEAD_MS = 30_000;
/** Maximum number of ticks that wait for slow agents at once. Further ticks are skipped and reported as overruns. */
const MAX_OPEN = 32;
/** The least time between two log lines about the same kind of problem, ms. */
const LOG_EVERY_MS = 10_000;

type Run = (call: GroupCall) => Promise<unknown>;

/** A tick that has begun and has no result yet. */
interface OpenTick {
  readonly dueMs: number;
  readonly controller: AbortController;
  /** Whether the agent in a row has yet to finish this tick. Undefined until the tick is sent. */
  isPending: ((row: number) => boolean) | undefined;
  ended: Promise<void>;
}

/**
 * The handle of `every`. Throws InvalidOptionError for a bad period or option. The handle's methods throw if the mesh
 * has stopped (MeshStoppedError), or if their arguments cannot be encoded.
 */
export function everyHandle(
  main: NamedMain,
  outline: KindOutline,
  periodMs: number,
  options: EveryOptions | undefined,
  run: Run,
): object {
  if (!(typeof periodMs === "number" && periodMs >= 1 && periodMs <= MAX_PERIOD_MS))
    throw new InvalidOptionError("periodMs", periodMs, `a number from 1 to ${MAX_PERIOD_MS}`);
  const { name, idleMs } = outline;
  if (idleMs !== undefined && periodMs >= idleMs) {
    const expected = `less than the idleMs of ${name}, ${idleMs}, because its agents would be unloaded between two ticks and miss the rest; raise idleMs, or use ctx.schedule`;
    throw new InvalidOptionError("periodMs", periodMs, expected);
  }
  const handle = groupHandle("every", outline, options, (call) => {
    if (!main.isRunning) throw new MeshStoppedError();
    const { codec } = main.thread;
    const args = codec.decodeOwn(codec.encode(call.args, "arguments")) as unknown[];
    const prepares = outline.remote === true || outline.actions[call.action].prepares === true;
    return startTicks(main, { ...call, args }, periodMs, prepares, run);
  });
  checkAllOptions(options ?? {}, main.thread.ports.clock.nowMs());
  return handle;
}

/**
 * Each tick is an operation whose T is a whole number of periods after the start. An agent has at most one unfinished
 * tick: later ones leave it out, so nothing piles up in its mailbox and the other agents keep their pace.
 */
function startTicks(
  main: NamedMain,
  call: GroupCall,
  periodMs: number,
  prepares: boolean,
  run: Run,
): Ticker {
  const { thread } = main;
  const { clock } = thread.ports;
  const given: EveryOptions = call.options;
  const { onTick, onError, onOverrun } = given;
  const ticker = { ticks: 0, overruns: 0, isStopped: false, stop, [Symbol.asyncDispose]: stop };
  const openTicks = new Set<OpenTick>();
  const loggedMs = new Map<string, number>();
  /** Ends the current sleep. */
  let wake: (() => void) | undefined;

  async function stop(): Promise<void> {
    ticker.isStopped = true;
    unlisten();
    given.signal?.removeEventListener("abort", stop);
    wake?.();
    const nowMs = clock.nowMs();
    for (const { dueMs, controller } of openTicks) if (dueMs > nowMs) controller.abort();
    await Promise.all([...openTicks].map(({ ended }) => ended));
  }

  async function loop(startMs: number): Promise<void> {
    let previous: OpenTick | undefined;
    for (let tick = 1; !ticker.isStopped; tick++) {
      const dueMs = startMs + tick * periodMs;
      await sleep(dueMs - leadMs);
      // An action may take most of a period, so wait for the previous tick until shortly before this tick is due.
      if (previous !== undefined && openTicks.has(previous))
        await sleep(dueMs - leadMs / 4, previous.ended);
      if (ticker.isStopped) return;
      // After a stall, continue with the tick that is nearest to now.
      const missed = Math.max(0, Math.round((clock.nowMs() - dueMs) / periodMs));
      if (missed > 0) reportOverrun({ tick, ticks: missed, keys: undefined });
      tick += missed;
      if (!ticker.isStopped) previous = begin(tick, startMs + tick * periodMs);
    }
  }

  /** Resolves at `untilMs`, or earlier if `sooner` resolves or the ticker is stopped. */
  function sleep(untilMs: number, sooner?: Promise<void>): Promise<void> {
    return new Promise((resolve) => {
      if (ticker.isStopped) return resolve();
      const timer = thread.wheel.schedule(untilMs, { onTimer: () => resolve() }, 0);
      wake = () => {
        thread.wheel.cancel(timer);
        resolve();
      };
      sooner?.then(wake);
      thread.nudge();
    });
  }

  function begin(tick: number, dueMs: number): OpenTick | undefined {
    const earlier = [...openTicks];
    if (earlier.length >= MAX_OPEN || earlier.some(({ isPending }) => isPending === undefined)) {
      reportOverrun({ tick, ticks: 1, keys: undefined });
      return undefined;
    }
    const controller = new AbortController();
    const open: OpenTick = { dueMs, controller, isPending: undefined, ended: Promise.resolve() };
    const { windowMs = Math.max(WINDOW_MS, periodMs) } = given;
    const options = { ...given, windowMs, signal: controller.signal };
    const own: TickCall = {
      dueMs,
      isBehind: (row) => earlier.some((each) => openTicks.has(each) && each.isPending?.(row)),
      onBehind: (keys) => reportOverrun({ tick, ticks: 1, keys }),
      onScatter: (isPending) => {
        open.isPending = isPending;
        // Otherwise each open tick would keep all earlier ones in memory.
        earlier.length = 0;
      },
    };
    openTicks.add(open);
    open.ended = run({ ...call, options, tick: own })
      .finally(() => openTicks.delete(open))
      .then(
        (result) => reportResult(result as AllResult<unknown>, tick),
        (error) => reportError(error, tick),
      );
    return open;
  }

  function reportResult(result: AllResult<unknown>, tick: number): void {
    ticker.ticks++;
    if (onTick !== undefined) callBack(() => onTick(result, tick));
    if (onTick !== undefined || result.failed === 0) return;
    for (const [key, outcome] of result.outcomes) {
      if (outcome.status !== "failed") continue;
      const fields = { tick, failed: result.failed, key, error: outcome.error.message };
      log("the action of a tick failed", fields);
      return;
    }
  }

  function reportError(error: unknown, tick: number): void {
    if (ticker.isStopped) return;
    if (error instanceof MeshError && error.code === "MESH_NOBODY_IN_TIME")
      reportOverrun({ tick, ticks: 1, keys: undefined });
    else if (onError !== undefined) callBack(() => onError(error, tick));
    else log("a tick could not be sent", { tick, error: thrownMessage(error, 500) });
  }

  function reportOverrun(overrun: Overrun): void {
    ticker.overruns += overrun.ticks;
    const { tick, keys } = overrun;
    if (onOverrun !== undefined) callBack(() => onOverrun(overrun));
    else {
      const fields = { tick, overruns: ticker.overruns, keys: keys?.slice(0, 10) };
      log(
        "agents missed a tick because of an overrun; shorten the action or lengthen the period",
        fields,
      );
    }
  }

  async function callBack(callback: () => unknown): Promise<void> {
    try {
      await callback();
    } catch (error) {
      log("a callback of `every` threw", { error: thrownMessage(error, 500) });
    }
  }

  function log(text: string, fields: object): void {
    const nowMs = clock.nowMs();
    if (nowMs - (loggedMs.get(text) ?? Number.NEGATIVE_INFINITY) < LOG_EVERY_MS) return;
    loggedMs.set(text, nowMs);
    const { kind, action } = call;
    thread.ports.log.warn({ kind, action, periodMs, ...fields }, text);
  }

  const unlisten = main.listeners.on("state", () => main.isRunning || stop());
  given.signal?.addEventListener("abort", stop);
  if (given.signal?.aborted === true) stop();
  const leadMs = prepares
    ? Math.min(0.9 * periodMs, PREPARED_LEAD_MS)
    : Math.min(periodMs / 2, PLAIN_LEAD_MS);
  void loop(clock.nowMs());
  return ticker;
}
