import type { Receipt } from "../../api/actor/receipt.ts";
import type { CascadeResult, GatherResult, Operation } from "../../api/mesh/operation-api.ts";
import type { MainServices } from "../../runtime/main-services.ts";
import type { Accounts } from "./accounts.ts";
import { Event, type EventTrace } from "./event-trace.ts";
import { checkOperation } from "./operation-check.ts";
import type { Oracle } from "./oracle.ts";
import type { SeededRandom } from "./random.ts";
import type { Threads } from "./threads.ts";
import type { VirtualTime } from "./virtual-time.ts";

/** The load on a simulated mesh. Intervals are in ms; 0 means never. */
export interface Load {
  readonly cascadeEveryMs: number;
  readonly scatterEveryMs: number;
  /** Asks to a single agent, and tasks delegated to the fastest agent. */
  readonly askEveryMs: number;
  readonly delegateEveryMs: number;
  /** Numbered messages to bookkeepers, some of which they forward. */
  readonly tellEveryMs: number;
}

/** The load of an ordinary hour. */
export const HOURLY_LOAD: Load = Object.freeze({
  cascadeEveryMs: 60_000,
  scatterEveryMs: 20_000,
  askEveryMs: 1000,
  delegateEveryMs: 5000,
  tellEveryMs: 100,
});

/** A load dense enough that a short run of a small mesh exercises everything. */
export const DENSE_LOAD: Load = Object.freeze({
  cascadeEveryMs: 2500,
  scatterEveryMs: 1700,
  askEveryMs: 90,
  delegateEveryMs: 400,
  tellEveryMs: 15,
});

/** An operation that is overdue by this much counts as lost, ms. */
const SLACK_MS = 5000;
const OPERATION_MS = 5000;
const WINDOW_MS = 500;
/** Maximum hops of a forwarded message. */
const MAX_HOPS = 3;

/** What a workload needs. */
export interface WorkloadPorts {
  readonly load: Load;
  readonly mainServices: MainServices;
  readonly time: VirtualTime;
  readonly chance: SeededRandom;
  readonly threads: Threads;
  readonly trace: EventTrace;
  readonly oracle: Oracle;
  readonly accounts: Accounts;
  readonly bookkeepers: readonly number[];
}

/** Uses the mesh as outside clients would, and checks the results. */
export class Workload {
  readonly #ports: WorkloadPorts;
  #isOver = false;
  /** The number of requests that have not finished. */
  open = 0;
  /** The number of cascades and scatter-gathers so far. */
  operations = 0;
  /** The virtual time by which the last request must have finished, ms. */
  latestMs = 0;

  constructor(ports: WorkloadPorts) {
    this.#ports = ports;
  }

  begin(): void {
    const { load } = this.#ports;
    this.#repeatEvery(load.cascadeEveryMs, () => this.#cascade());
    this.#repeatEvery(load.scatterEveryMs, () => this.#scatter());
    this.#repeatEvery(load.askEveryMs, () => this.#ask());
    this.#repeatEvery(load.delegateEveryMs, () => this.#delegate());
    this.#repeatEvery(load.tellEveryMs, () => this.#tell());
  }

  /** Stops making requests. */
  end(): void {
    this.#isOver = true;
  }

  #repeatEvery(everyMs: number, act: () => void): void {
    if (everyMs <= 0) return;
    const { time, chance, threads } = this.#ports;
    // Add jitter, or simultaneous events would always run in the same order.
    time.later(everyMs * chance.between(0.9, 1.1), () => {
      if (this.#isOver) return;
      threads.inside(0, act);
      this.#repeatEvery(everyMs, act);
    });
  }

  /** Checks that a promise settles, either way, within `withinMs`. */
  #expect<T>(what: string, withinMs: number, promise: Promise<T>, then: (value: T) => void): void {
    const { time, threads, oracle } = this.#ports;
    this.open++;
    let cancel: () => void;
    const allow = (ms: number): void => {
      const stalledMs = threads.stalledMsOf(0);
      this.latestMs = Math.max(this.latestMs, time.currentMs + ms);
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
      this.open--;
    };
    promise.then(
      (value) => {
        done();
        then(value);
      },
      (error: unknown) => {
        done();
        this.#refused(what, error);
      },
    );
  }

  /** Refusals and failures are valid results, but an error without a code is a bug. */
  #refused(what: string, error: unknown): void {
    const { code } = error as { readonly code?: string };
    if (code === undefined) this.#ports.oracle.accuse("settles", `${what}: ${String(error)}`);
  }

  #cascade(): void {
    const { mainServices, chance } = this.#ports;
    const strategy = chance.happens(0.8) ? "wave" : "parallel";
    const operation = { payload: { go: strategy } };
    this.#operation("a cascade", operation, undefined, () =>
      mainServices.orchestrator.cascade(operation, { strategy }),
    );
  }

  #scatter(): void {
    const { mainServices, chance } = this.#ports;
    const { topology } = mainServices.dispatcher.view;
    const select = `sector-${1 + chance.below(topology.sectors)}`;
    const verb = chance.happens(0.3) ? "observe" : "act";
    const at = chance.pick(["earliest-quorum", "earliest-quorum", "now", "in 700ms"]);
    const operation: Operation = { payload: { look: select }, verb, at };
    this.#operation("a scatter-gather", operation, select, () =>
      mainServices.orchestrator.scatterGather(operation, {
        select,
        // Timed operations skip people, but `now` includes them.
        ...(at === "now" && { quorum: 0.9 }),
      }),
    );
  }

  /** Runs an operation and checks it. A timed one waits until T, which may be far off if an agent has a backlog. */
  async #operation(
    what: string,
    operation: Operation,
    select: string | undefined,
    start: () => Promise<GatherResult | CascadeResult>,
  ): Promise<void> {
    const { trace, time, threads, oracle, mainServices } = this.#ports;
    const { orchestrator, dispatcher } = mainServices;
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
      this.#refused(what, error);
      return;
    }
    this.operations++;
    const withinMs = Math.max(OPERATION_MS, availableMs) + WINDOW_MS;
    const latestT = time.currentMs + Math.max(OPERATION_MS, availableMs);
    const stalledMs = threads.stalledMsOf(0);
    this.#expect(what, withinMs, started, (result) => {
      trace.note(time.elapsedMs, Event.operation, result.ready, result.addressed);
      this.#checkTiming(what, result.arrivalMs, latestT, threads.stalledMsOf(0) - stalledMs);
      checkOperation(result, oracle, dispatcher.view.topology, operation.verb === "observe");
    });
  }

  /** Checks that T is no later than forecast, and that the operation ended within the window after T. */
  #checkTiming(
    what: string,
    arrivalMs: number | undefined,
    latestT: number,
    stalledMs: number,
  ): void {
    if (arrivalMs === undefined) return;
    const { oracle, time } = this.#ports;
    const late = (ms: number): string => (ms / 1000).toFixed(3);
    if (arrivalMs > latestT)
      oracle.accuse("settles", `${what} was planned ${late(arrivalMs - latestT)} s too late`);
    const afterMs = time.currentMs - arrivalMs;
    if (afterMs > WINDOW_MS + SLACK_MS + stalledMs)
      oracle.accuse("settles", `${what} has ended ${late(afterMs)} s after its T`);
  }

  #ask(): void {
    const { mainServices, chance } = this.#ports;
    const { topology } = mainServices.dispatcher.view;
    const agent = chance.below(topology.agents);
    const timeoutMs = chance.pick([50, 500, 2000]);
    const ask = mainServices.operations.delegations.ask(agent, { how: agent }, { timeoutMs });
    this.#expect("an ask", timeoutMs, ask, () => {});
  }

  #delegate(): void {
    const { mainServices, chance } = this.#ports;
    const idempotent = chance.happens(0.5);
    const options = { requiresCapabilities: ["elsewhere"], timeoutMs: 2000, idempotent };
    const task = mainServices.operations.delegations.delegate({ task: 1 }, options);
    this.#expect("a delegation", 3 * 2000, task, () => {});
  }

  #tell(): void {
    const { mainServices, chance, bookkeepers, accounts } = this.#ports;
    if (bookkeepers.length === 0) return;
    const to = chance.pick(bookkeepers);
    const priority = chance.pick([1, 1, 1, 2, 3] as const);
    const takesMs = chance.happens(0.1) ? 40 : undefined;
    const pass = takesMs === undefined && chance.happens(0.3) ? this.#pickHops() : [];
    const entry = accounts.next(to, priority, pass, takesMs);
    const options = { priority, ...(chance.happens(0.05) && { ttlMs: 30 }) };
    const receipt = mainServices.tell(to, entry, options);
    this.#noteReceipt(to, priority, receipt);
  }

  #pickHops(): number[] {
    const { chance, bookkeepers } = this.#ports;
    return Array.from({ length: 1 + chance.below(MAX_HOPS) }, () => chance.pick(bookkeepers));
  }

  #noteReceipt(to: number, priority: number, receipt: Receipt): void {
    const { accounts, trace, time } = this.#ports;
    const settle = (status: string): void => {
      trace.note(time.elapsedMs, Event.receipt, to, status === "accepted" ? 1 : 0);
      // What was dropped has become a dead letter, which counts in its own right.
      if (status === "accepted" || status === "dropped") accounts.acknowledged(to, priority);
    };
    if (receipt.status === "waiting") receipt.then(settle);
    else settle(receipt.status);
  }
}
