import type { Clock, Log } from "../../base/api/actor/ports.ts";
import type {
  Alert,
  AlertCheck,
  AlertFinding,
  Alerts,
  WebhookStatus,
} from "../../base/api/services/alert-api.ts";
import { wallNowMs } from "../../base/platform/clock.ts";
import { withinMs } from "../../base/platform/promises.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import type { AlertChannel } from "./alert-channel.ts";

/** The time between two rounds of the checks, ms. */
const CHECK_MS = 30_000;
/** How long `list` waits for the checks, ms. */
const LIST_MS = 2000;

/** Where the sources of alerts report. */
export interface AlertSink {
  /** Sends an alert. `onDelivered` is called once a webhook has accepted it, or without webhooks once a listener has it. */
  raise(alert: Alert, onDelivered?: () => void): void;
  /** Lists a firing alert, and does not send it. */
  keep(alert: Alert): void;
  /** Stops listing a subject, and sends nothing. */
  forget(subject: string): void;
}

/** The dependencies of {@link AlertBoard}. */
export interface AlertBoardPorts {
  readonly clock: Clock;
  readonly later: Scheduler;
  readonly log: Log;
  readonly channels: readonly AlertChannel[];
  readonly hasListener: () => boolean;
  readonly emit: (alert: Alert) => void;
}

/** One of the periodic checks. */
interface Check {
  readonly run: AlertCheck;
  /** The subjects of its latest findings. */
  subjects: readonly string[];
  /** Set while it runs. A check that hangs is not started again, and delays no other. */
  running?: Promise<void> | undefined;
}

/** The alerts of one node: knows which are firing, and passes each change to the listeners and webhooks. */
export class AlertBoard implements Alerts, AlertSink {
  readonly #ports: AlertBoardPorts;
  readonly #firing = new Map<string, Alert>();
  /** By subject: the latest alert from before there was a listener. A program can only listen once its mesh has started. */
  readonly #unheard = new Map<string, () => void>();
  #load: () => Promise<readonly AlertCheck[]> = async () => [];
  #checks: Promise<readonly Check[]> | undefined;
  #cancelRound: (() => void) | undefined;
  #isClosed = false;

  constructor(ports: AlertBoardPorts) {
    this.#ports = ports;
  }

  raise(alert: Alert, onDelivered: () => void = () => {}): void {
    if (this.#isClosed) return;
    const { channels, hasListener, emit } = this.#ports;
    const { subject, state } = alert;
    if (state === "firing") this.#firing.set(subject, alert);
    else this.#firing.delete(subject);
    for (const channel of channels) channel.add(alert, onDelivered);
    const notify = (): void => {
      emit(alert);
      if (channels.length === 0) onDelivered();
    };
    if (hasListener()) {
      this.replayUnheard();
      notify();
    } else if (state === "firing" || !this.#unheard.delete(subject))
      this.#unheard.set(subject, notify);
  }

  keep(alert: Alert): void {
    this.#firing.set(alert.subject, alert);
  }

  forget(subject: string): void {
    this.#firing.delete(subject);
    this.#unheard.delete(subject);
  }

  /** Tells the listeners what was raised while there was none. Call it after one has been added. */
  replayUnheard(): void {
    if (!this.#ports.hasListener()) return;
    const notifications = [...this.#unheard.values()];
    this.#unheard.clear();
    for (const notify of notifications) notify();
  }

  async list(): Promise<readonly Alert[]> {
    await withinMs(this.#runChecks(), LIST_MS, this.#ports.later);
    return [...this.#firing.values()].sort((a, b) => a.sinceMs - b.sinceMs);
  }

  async test(): Promise<readonly WebhookStatus[]> {
    const { clock, channels, emit } = this.#ports;
    const sinceMs = Math.round(wallNowMs(clock));
    const text = "test: this is a test alert, and nothing is wrong";
    const alert: Alert = { subject: "test", state: "firing", text, sinceMs };
    emit(alert);
    await Promise.all(channels.map((channel) => channel.tryOnce(alert)));
    return this.webhooks();
  }

  webhooks(): readonly WebhookStatus[] {
    return this.#ports.channels.map((channel) => channel.status());
  }

  setChecks(load: () => Promise<readonly AlertCheck[]>): void {
    this.#load = load;
    this.#checks = undefined;
    // At once, because the problem to report may be the disk.
    if (this.#ports.channels.length > 0) void this.#loadChecks();
    if (this.#cancelRound === undefined && !this.#isClosed) this.#scheduleRound();
  }

  /** Ends the checks, and abandons the alerts that no webhook has accepted yet. */
  close(): void {
    this.#isClosed = true;
    this.#cancelRound?.();
    for (const channel of this.#ports.channels) channel.close();
  }

  #scheduleRound(): void {
    const { later, channels, hasListener } = this.#ports;
    this.#cancelRound = later(CHECK_MS, () => {
      this.#scheduleRound();
      if (channels.length > 0 || hasListener()) void this.#runChecks();
    });
  }

  /** If it fails, the next round tries again. */
  #loadChecks(): Promise<readonly Check[]> {
    this.#checks ??= this.#load().then(
      (checks) => checks.map((run) => ({ run, subjects: [] })),
      (error) => {
        this.#checks = undefined;
        this.#ports.log.warn({ error: `${error}` }, "the checks for alerts could not be loaded");
        return [];
      },
    );
    return this.#checks;
  }

  async #runChecks(): Promise<void> {
    const checks = await this.#loadChecks();
    await Promise.all(checks.map((check) => (check.running ??= this.#run(check))));
  }

  /** If a check fails, its alerts stay as they are. */
  async #run(check: Check): Promise<void> {
    const [result] = await Promise.allSettled([check.run()]);
    check.running = undefined;
    if (result.status === "fulfilled") this.#apply(check, result.value);
    else if (!this.#isClosed)
      this.#ports.log.warn({ error: `${result.reason}` }, "a check for alerts has failed");
  }

  #apply(check: Check, findings: readonly AlertFinding[]): void {
    const subjects = findings.map(({ subject }) => subject);
    // Another node checks these now.
    for (const subject of check.subjects) if (!subjects.includes(subject)) this.forget(subject);
    check.subjects = subjects;
    for (const { subject, problem } of findings) {
      const known = this.#firing.get(subject);
      const sinceMs = known?.sinceMs ?? Math.round(wallNowMs(this.#ports.clock));
      const firing: Alert = { subject, state: "firing", text: `${subject}: ${problem}`, sinceMs };
      if (problem !== undefined && known === undefined) this.raise(firing);
      else if (problem !== undefined) this.keep(firing);
      else if (known !== undefined)
        this.raise({ subject, state: "resolved", text: `${subject}: is ok again`, sinceMs });
    }
  }
}
