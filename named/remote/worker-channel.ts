import type { Scheduler } from "../../platform/scheduler.ts";
import { HeartbeatWriter } from "./heartbeat-ring.ts";
import type { Report, Updates } from "./protocol.ts";

/** Heartbeats wait up to this long for the worker, ms. Waking it costs as much as hundreds of them. */
const HEARTBEAT_DELAY_MS = 250;
/** Reports that wait for a worker which is frozen or hangs. Beyond that, its devices are asked again later. */
const MAX_REPORTS = 100_000;

/** The dependencies of {@link WorkerChannel}. */
export interface ChannelPorts {
  readonly later: Scheduler;
  /** Runs `act` once the sockets that are readable now have been read. */
  readonly soon: (act: () => void) => void;
  readonly facts: () => Pick<Updates, "capabilities" | "isStopping">;
  /** A report was dropped, so the worker must send this agent's open messages again. */
  readonly onDropped: (name: string) => void;
}

/** The hub's line to one worker and its replacements: collects updates, and answers the worker's polls with them. */
export class WorkerChannel {
  readonly #ports: ChannelPorts;
  readonly #ring = new HeartbeatWriter();
  #joining = new Set<string>();
  #changed = new Set<number>();
  #reports: Report[] = [];
  /** Waiting for the worker to apply the updates that it has not been sent, and those that it has. */
  #unsent: (() => void)[] = [];
  #unconfirmed: (() => void)[] = [];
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
    for (const confirm of this.#unconfirmed.splice(0)) confirm();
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

  change(row: number): void {
    this.#changed.add(row);
    this.wake();
  }

  report(report: Report): void {
    if (this.#reports.length < MAX_REPORTS) this.#reports.push(report);
    else this.#ports.onDropped(report.name);
    this.wake();
  }

  /** Resolves when the worker has applied all updates so far, or has been replaced; to false after `timeoutMs`. */
  applied(timeoutMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      const cancel = this.#ports.later(timeoutMs, () => resolve(false));
      this.#unsent.push(() => {
        cancel();
        resolve(true);
      });
      this.wake();
    });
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
      joining: [...this.#joining],
      changed: [...this.#changed],
      reports: this.#reports,
      ring: this.#isFirst ? this.#ring.memory : undefined,
    });
    this.#answer = undefined;
    this.#isDue = false;
    this.#joining = new Set();
    this.#changed = new Set();
    this.#reports = [];
    this.#unconfirmed = this.#unsent;
    this.#unsent = [];
  }

  /** Ends all timers. */
  close(): void {
    this.#cancelDelay?.();
    for (const confirm of [...this.#unconfirmed.splice(0), ...this.#unsent.splice(0)]) confirm();
  }
}
