import { Deferred } from "../../../../base/platform/promises.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import { buffersIn } from "../../../named/remote/buffers.ts";
import { HeartbeatWriter } from "../../../named/remote/heartbeat-ring.ts";
import { REPORT_ITEMS, type Reports, type Updates } from "../../../named/remote/protocol.ts";

/** Heartbeats wait up to this long for the worker, ms, except the first of a connection. Waking it costs as much as hundreds of them. */
const HEARTBEAT_DELAY_MS = 1000;
/** Reports that wait for a worker which is frozen or hangs. Beyond that, its devices are asked again later. */
const MAX_REPORTS = 100_000;
/** Time that a worker gets to apply updates, ms. */
const APPLY_MS = 10_000;

/** One promise for all who wait for the same updates. */
interface Confirmation {
  readonly promise: Promise<boolean>;
  settle(isApplied: boolean): void;
}

/** The dependencies of {@link WorkerChannel}. */
export interface ChannelPorts {
  readonly later: Scheduler;
  /** Runs `act` once the sockets that are readable now have been read. */
  readonly soon: (act: () => void) => void;
  readonly facts: () => Pick<Updates, "capabilities" | "isStopping">;
}

/** The hub's line to one worker and its replacements: collects updates, and answers the worker's polls with them. */
export class WorkerChannel {
  readonly #ports: ChannelPorts;
  readonly #ring = new HeartbeatWriter();
  #joining = new Set<string>();
  #changed = new Set<number>();
  #reports: Reports = [];
  #lastId: string | undefined;
  /** The members as of the latest reload, and whether the worker has been sent them. */
  #members: Updates["members"];
  #hasMembers = true;
  /** The reports' values that may contain a Buffer. */
  readonly #objects: unknown[] = [];
  /** Settle when the worker has applied the updates that it has not been sent, and those that it has. */
  #unsent: Confirmation | undefined;
  #unconfirmed: Confirmation | undefined;
  #answer: ((updates: Updates) => void) | undefined;
  #isFirst = false;
  #isDue = false;
  #isScheduled = false;
  #cancelDelay: (() => void) | undefined;

  constructor(ports: ChannelPorts) {
    this.#ports = ports;
  }

  /** A replacement's first poll supersedes that of the dead worker. */
  poll(isFirst: boolean): Promise<Updates> {
    this.#unconfirmed?.settle(true);
    this.#unconfirmed = undefined;
    this.#isFirst = isFirst;
    return new Promise((resolve) => {
      this.#answer = resolve;
      if (isFirst || this.#isDue) this.wake();
    });
  }

  heartbeat(row: number, latencyMs: number, processingMs: number, queueDepth: number): void {
    if (this.#ring.write(row, latencyMs, processingMs, queueDepth)) {
      // Not `wake`: one read of a gateway's socket can have more heartbeats than the ring holds.
      this.#isDue = true;
      this.#send();
    }
    this.#cancelDelay ??= this.#ports.later(HEARTBEAT_DELAY_MS, this.#onDelay);
  }

  readonly #onDelay = (): void => {
    this.#cancelDelay = undefined;
    this.wake();
  };

  /** Asks the worker to give an agent a row. */
  join(name: string): void {
    this.#joining.add(name);
  }

  setMembers(members: Updates["members"]): void {
    this.#members = members;
    this.#hasMembers = false;
    this.wake();
  }

  change(row: number): void {
    this.#changed.add(row);
    this.wake();
  }

  /** False if the report was dropped. */
  report(type: number, row: number, hash: number, id: string, value: unknown, ms: number): boolean {
    if (this.#reports.length >= MAX_REPORTS * REPORT_ITEMS) return false;
    this.#reports.push(type, row, hash, id === this.#lastId ? 0 : id, value, ms);
    this.#lastId = id;
    if (typeof value === "object") this.#objects.push(value);
    this.wake();
    return true;
  }

  /** Resolves when the worker has applied all updates so far, or has been replaced; to false if it takes too long. */
  applied(): Promise<boolean> {
    this.#unsent ??= this.#newConfirmation();
    this.wake();
    return this.#unsent.promise;
  }

  #newConfirmation(): Confirmation {
    const { promise, resolve } = new Deferred<boolean>();
    const settle = (isApplied: boolean): void => {
      cancel();
      if (this.#unsent?.promise === promise) this.#unsent = undefined;
      resolve(isApplied);
    };
    const cancel = this.#ports.later(APPLY_MS, () => settle(false));
    return { promise, settle };
  }

  /** Answers the worker's poll soon, or its next one. */
  wake(): void {
    this.#isDue = true;
    if (this.#isScheduled || this.#answer === undefined) return;
    this.#isScheduled = true;
    this.#ports.soon(() => {
      this.#isScheduled = false;
      this.#send();
    });
  }

  #send(): void {
    const answer = this.#answer;
    if (answer === undefined || !this.#isDue) return;
    this.#ring.flush();
    answer({
      ...this.#ports.facts(),
      members: this.#isFirst || !this.#hasMembers ? this.#members : undefined,
      joining: [...this.#joining],
      changed: [...this.#changed],
      reports: this.#reports,
      buffers: buffersIn(this.#objects.splice(0)),
      ring: this.#isFirst ? this.#ring.memory : undefined,
    });
    this.#answer = undefined;
    this.#isDue = false;
    this.#hasMembers = true;
    this.#joining = new Set();
    this.#changed = new Set();
    this.#reports = [];
    this.#lastId = undefined;
    this.#unconfirmed = this.#unsent;
    this.#unsent = undefined;
  }

  /** Ends all timers. */
  close(): void {
    this.#cancelDelay?.();
    this.#unconfirmed?.settle(false);
    this.#unsent?.settle(false);
  }
}
