import type { CascadeResult, GatherResult, Operation } from "../../base/api/mesh/operation-api.ts";
import type { MainServices } from "../../runtime/main/main-services.ts";
import type { Accounts } from "./accounts.ts";
import { Event } from "./event-trace.ts";
import { checkOperation } from "./operation-check.ts";
import { eventCheck, type Relay } from "./relays.ts";
import type { Threads, ThreadsPorts } from "./threads.ts";

/** The load on a simulated mesh. Intervals are in ms; 0 means never. */
export interface Load {
  readonly cascadeEveryMs: number;
  readonly scatterEveryMs: number;
  /** Asks to a single agent, and tasks delegated to the fastest agent. */
  readonly askEveryMs: number;
  readonly delegateEveryMs: number;
  /** Numbered messages to bookkeepers, some of which they forward. */
  readonly tellEveryMs: number;
  /** Jobs for a bookkeeper's child, which another bookkeeper watches. Default never. */
  readonly jobEveryMs?: number;
  /** Questions that bookkeepers pass on with `later`, each of which emits an event. Default never. */
  readonly relayEveryMs?: number;
}

/** The load of an ordinary hour. */
export const HOURLY_LOAD: Load = Object.freeze({
  cascadeEveryMs: 60_000,
  scatterEveryMs: 20_000,
  askEveryMs: 1000,
  delegateEveryMs: 5000,
  tellEveryMs: 100,
  jobEveryMs: 2000,
  relayEveryMs: 2000,
});

/** A load dense enough that a short run of a small mesh exercises everything. */
export const DENSE_LOAD: Load = Object.freeze({
  cascadeEveryMs: 2500,
  scatterEveryMs: 1700,
  askEveryMs: 90,
  delegateEveryMs: 400,
  tellEveryMs: 15,
  jobEveryMs: 120,
  relayEveryMs: 100,
});

/** An operation that is overdue by this much counts as lost, ms. */
const SLACK_MS = 5000;
const OPERATION_MS = 5000;
const WINDOW_MS = 500;
const RELAY_MS = 2000;
/** Maximum hops of a forwarded message. */
const MAX_HOPS = 3;

/** What a workload needs. */
export interface WorkloadPorts extends Pick<ThreadsPorts, "time" | "chance" | "trace" | "oracle"> {
  /** Undefined for no requests at all. */
  readonly load: Load | undefined;
  readonly mainServices: MainServices;
  readonly threads: Threads;
  readonly accounts: Accounts;
  readonly bookkeepers: readonly number[];
}

/** The progress of a workload. */
export interface Workload {
  /** The number of requests that have not finished. */
  open: number;
  /** The number of cascades and scatter-gathers so far. */
  operations: number;
  /** The virtual time by which the last request must have finished, ms. */
  latestMs: number;
  /** Set it to stop making requests. */
  isOver: boolean;
}

/** Uses the mesh as outside clients would, and checks the results. */
export function startWorkload(ports: WorkloadPorts): Workload {
  const { load, mainServices, time, chance, threads, trace, oracle, accounts, bookkeepers } = ports;
  const { orchestrator } = mainServices;
  const { topology } = mainServices.dispatcher.view;
  const workload = { open: 0, operations: 0, latestMs: 0, isOver: false };
  if (load === undefined) return workload;
  repeatEvery(load.cascadeEveryMs, cascade);
  repeatEvery(load.scatterEveryMs, scatter);
  repeatEvery(load.askEveryMs, ask);
  repeatEvery(load.delegateEveryMs, delegate);
  repeatEvery(load.tellEveryMs, tell);
  if (topology.spawnCapacity > 0) repeatEvery(load.jobEveryMs ?? 0, startJob);
  repeatEvery(load.relayEveryMs ?? 0, relay);
  mainServices.listeners.on(
    "emit",
    eventCheck(oracle, () => threads.stalledMsOf(0)),
  );
  let questions = 0;

  function repeatEvery(everyMs: number, act: () => void): void {
    if (everyMs <= 0) return;
    // Add jitter, or simultaneous events would always run in the same order.
    time.later(everyMs * chance.between(0.9, 1.1), () => {
      if (workload.isOver) return;
      threads.inside(0, act);
      repeatEvery(everyMs, act);
    });
  }

  /** Checks that a promise settles, either way, within `withinMs`. */
  function expect<T>(
    what: string,
    withinMs: number,
    promise: Promise<T>,
    then: (value: T) => void,
  ): void {
    workload.open++;
    let cancel: () => void;
    const allow = (ms: number): void => {
      const stalledMs = threads.stalledMsOf(0);
      workload.latestMs = Math.max(workload.latestMs, time.currentMs + ms);
      cancel = time.later(ms, () => {
        // Nothing can finish while main is stalled.
        const lostMs = threads.stalledMsOf(0) - stalledMs;
        if (lostMs > 0) allow(lostMs);
        else oracle.accuse("settles", `${what} has not ended ${SLACK_MS} ms after it should have`);
      });
    };
    allow(withinMs + SLACK_MS);
    const done = (): void => {
      cancel();
      workload.open--;
    };
    promise.then(
      (value) => {
        done();
        then(value);
      },
      (error: unknown) => {
        done();
        refused(what, error);
      },
    );
  }

  /** Refusals and failures are valid results, but an error without a code is a bug. */
  function refused(what: string, error: unknown): void {
    const { code } = error as { readonly code?: string };
    if (code === undefined) oracle.accuse("settles", `${what}: ${String(error)}`);
  }

  function cascade(): void {
    const strategy = chance.happens(0.8) ? "wave" : "parallel";
    const operation = { payload: { go: strategy } };
    operate("a cascade", operation, undefined, () => orchestrator.cascade(operation, { strategy }));
  }

  function scatter(): void {
    const select = `sector-${1 + chance.below(topology.sectors)}`;
    const verb = chance.happens(0.3) ? "observe" : "act";
    const at = chance.pick(["earliest-quorum", "earliest-quorum", "now", "in 700ms"]);
    const operation: Operation = { payload: { look: select }, verb, at };
    operate("a scatter-gather", operation, select, () =>
      orchestrator.scatterGather(operation, {
        select,
        // Timed operations skip people, but `now` includes them.
        ...(at === "now" && { quorum: 0.9 }),
      }),
    );
  }

  /** Runs an operation and checks it. A timed one waits until T, which may be far off if an agent has a backlog. */
  async function operate(
    what: string,
    operation: Operation,
    select: string | undefined,
    start: () => Promise<GatherResult | CascadeResult>,
  ): Promise<void> {
    const options = { ...(select !== undefined && { select }), limit: 0 };
    let availableMs: number;
    let started: Promise<GatherResult | CascadeResult>;
    try {
      ({ availableMs } = await orchestrator.forecast(operation, options));
      started = start();
      // It is awaited below; this avoids an unhandled rejection until then.
      started.catch(() => {});
      // The operation was planned between the two forecasts, so its T is no later than the later one.
      const now = await orchestrator.forecast(operation, options);
      availableMs = Math.max(availableMs, now.availableMs);
    } catch (error) {
      // For example, a whole sector is behind open breakers.
      refused(what, error);
      return;
    }
    workload.operations++;
    const withinMs = Math.max(OPERATION_MS, availableMs) + WINDOW_MS;
    const latestT = time.currentMs + Math.max(OPERATION_MS, availableMs);
    const stalledMs = threads.stalledMsOf(0);
    expect(what, withinMs, started, (result) => {
      trace.note(time.elapsedMs, Event.operation, result.ready, result.addressed);
      checkTiming(what, result.arrivalMs, latestT, threads.stalledMsOf(0) - stalledMs);
      checkOperation(result, oracle, topology, operation.verb === "observe");
    });
  }

  /** Checks that T is no later than forecast, and that the operation ended within the window after T. */
  function checkTiming(
    what: string,
    dateMs: number | undefined,
    latestT: number,
    stalledMs: number,
  ): void {
    if (dateMs === undefined) return;
    const arrivalMs = dateMs - time.wallOffsetMs();
    const late = (ms: number): string => (ms / 1000).toFixed(3);
    if (arrivalMs > latestT)
      oracle.accuse("settles", `${what} was planned ${late(arrivalMs - latestT)} s too late`);
    const afterMs = time.currentMs - arrivalMs;
    if (afterMs > WINDOW_MS + SLACK_MS + stalledMs)
      oracle.accuse("settles", `${what} has ended ${late(afterMs)} s after its T`);
  }

  function ask(): void {
    const agent = chance.below(topology.agents);
    const timeoutMs = chance.pick([50, 500, 2000]);
    const answer = mainServices.operations.asks.ask(agent, { how: agent }, { timeoutMs });
    expect("an ask", timeoutMs, answer, () => {});
  }

  function delegate(): void {
    const idempotent = chance.happens(0.5);
    const options = { requiresCapabilities: ["elsewhere"], timeoutMs: 2000, idempotent };
    const task = mainServices.operations.delegations.delegate({ task: 1 }, options);
    expect("a delegation", 3 * 2000, task, () => {});
  }

  function tell(): void {
    if (bookkeepers.length === 0) return;
    const to = chance.pick(bookkeepers);
    const priority = chance.pick([1, 1, 1, 2, 3] as const);
    const takesMs = chance.happens(0.1) ? 40 : undefined;
    const pass = takesMs === undefined && chance.happens(0.3) ? pickHops() : [];
    const entry = accounts.next(to, priority, pass, takesMs);
    const options = { priority, ...(chance.happens(0.05) && { ttlMs: 30 }) };
    const receipt = mainServices.tell(to, entry, options);
    const settle = (status: string): void => {
      trace.note(time.elapsedMs, Event.receipt, to, status === "accepted" ? 1 : 0);
      // What was dropped has become a dead letter, which counts in its own right.
      if (status === "accepted" || status === "dropped") accounts.acknowledged(to, priority);
    };
    if (receipt.status === "waiting") receipt.then(settle);
    else settle(receipt.status);
  }

  function startJob(): void {
    if (bookkeepers.length === 0) return;
    mainServices.tell(chance.pick(bookkeepers), { watcher: chance.pick(bookkeepers) }, undefined);
  }

  /** Its hops may repeat a bookkeeper, which would be a deadlock without `later`. */
  function relay(): void {
    if (bookkeepers.length === 0) return;
    const question = ++questions;
    const message: Relay = {
      question,
      via: pickHops(),
      takesMs: chance.happens(0.2) ? 30 : undefined,
    };
    const answer = mainServices.operations.asks.ask(chance.pick(bookkeepers), message, {
      timeoutMs: RELAY_MS,
    });
    answer.catch((error: Error) => {
      if (error.message.includes("each waits for the next")) oracle.accuse("later", error.message);
    });
    expect("a question", RELAY_MS, answer, (result) => {
      if (result.state === 1 && result.value !== question)
        oracle.accuse("later", `question ${question} gets the answer ${result.value}`);
    });
  }

  function pickHops(): number[] {
    return Array.from({ length: 1 + chance.below(MAX_HOPS) }, () => chance.pick(bookkeepers));
  }

  return workload;
}
