import type { Clock, Log } from "../../../base/api/actor/ports.ts";
import type { ServiceRestart, ServiceState } from "../../../base/api/named/services.ts";
import type { Alert } from "../../../base/api/services/alert-api.ts";
import { describeRestartEnd } from "../../../base/coordination/registry/agent-health.ts";
import { wallOffsetMs } from "../../../base/platform/clock.ts";
import type { CommandEnd } from "../../../base/platform/run-command.ts";
import type { AlertSink } from "../../../supervisors/alerts/alert-board.ts";
import {
  OutageLog,
  type OutageLogPorts,
  type ServiceAlarm,
  type StoredOutage,
} from "./outage-log.ts";
import {
  FLAPPING_OUTAGES,
  isFlapping,
  MAX_RESTARTS,
  restartCount,
  restartWaitMs,
  STABLE_MS,
} from "./restart-policy.ts";

/** How long alerts and restarts wait for the stored outages, ms. Without those, an alert may be a repeat. */
const LOAD_MS = 3000;
/** The latest restarts that are kept of one outage, apart from the automatic ones. */
const MAX_MANUAL_RESTARTS = 10;

/** The dependencies of {@link SupervisedService}. */
export interface SupervisionPorts extends OutageLogPorts {
  readonly clock: Clock;
  readonly log: Log;
  readonly alerts: AlertSink;
  /** Whether the service is frozen or routed around. */
  readonly isUnderMaintenance: (name: string) => boolean;
  /** Records an outage's duration in the KPIs, ms. */
  readonly recovered: (ms: number) => void;
}

/** What may restart a member that is down: the policy and `heal`, only `heal`, or nothing. */
export type Remedy = "restart" | "heal" | "none";

/** What supervision knows of a member, from its probes or from Docker. */
export interface Findings {
  readonly state: ServiceState;
  /** What is wrong; undefined if nothing is. */
  readonly failure: string | undefined;
  /** Since when it has been failing, ms of the mesh clock. */
  readonly failingSinceMs: number;
  readonly remedy: Remedy;
  /** Since when it may have been booting, ms of the mesh clock; undefined if it is not. */
  readonly bootingSinceMs: number | undefined;
  /** It is neither up nor down, because it was stopped on purpose. */
  readonly isStopped?: boolean;
}

/** How a restart has ended. `isRefused`: the engine has answered with an error, which is an alert of its own. */
export type RestartEnd = CommandEnd & { readonly isRefused?: boolean };

/** How one member is restarted. */
export interface RestartSettings {
  /** Undefined if it never is. Never rejects. */
  readonly restart: ((isManual: boolean) => Promise<RestartEnd>) | undefined;
  readonly startupMs: number;
}

/** One service or container, for as long as this node watches it: records its outages, alerts, and restarts it. */
export class SupervisedService {
  readonly name: string;
  readonly health: Findings;
  readonly log: OutageLog;
  member: RestartSettings;
  /** Set while a restart waits for its turn or runs. */
  restarting: Promise<unknown> | undefined;
  readonly #ports: SupervisionPorts;
  readonly #beganMs: number;
  /** From when the wait for the next restart counts, ms of the mesh clock. */
  #waitsFromMs: number;
  /** What this process has raised, delivered or not; undefined until it has raised something. */
  #raised: { readonly alarm: ServiceAlarm | undefined } | undefined;
  #isReleased = false;
  /** It has been up in this process, or has an outage from before that. */
  #isPastBoot = false;
  #hasBegunOutage = false;

  constructor(name: string, member: RestartSettings, health: Findings, ports: SupervisionPorts) {
    this.name = name;
    this.member = member;
    this.health = health;
    this.log = new OutageLog(name, ports);
    this.#ports = ports;
    this.#beganMs = this.#waitsFromMs = ports.clock.nowMs();
    this.log.sync();
  }

  /** The latest run of its restart command. */
  get lastRestart(): ServiceRestart | undefined {
    return this.log.outages.findLast(({ restarts }) => restarts.length > 0)?.restarts.at(-1);
  }

  get isUnderMaintenance(): boolean {
    return this.#ports.isUnderMaintenance(this.name);
  }

  /** Whether an earlier process or another node has raised its current alert. */
  get hasInheritedAlarm(): boolean {
    return this.#raised === undefined && this.log.alarm !== undefined;
  }

  /** Whether it is down, has a command, and is not under maintenance. */
  get isRestartable(): boolean {
    if (this.#isReleased || this.health.state !== "down" || !this.member.restart) return false;
    return this.health.remedy !== "none" && !this.isUnderMaintenance;
  }

  /** Whether it has not been up yet, and still has time to boot before it alerts. */
  get isInFirstBoot(): boolean {
    return !this.#isPastBoot && this.#ports.clock.nowMs() - this.#beganMs < this.member.startupMs;
  }

  /** Whether the stored outages have been read, or are no longer waited for. */
  get isReady(): boolean {
    return this.log.isLoaded || this.#ports.clock.nowMs() - this.#beganMs >= LOAD_MS;
  }

  /** Whether the policy asks for a restart now. */
  get isRestartDue(): boolean {
    return this.log.open?.isGivenUp !== true && this.#dueStep() === "restart";
  }

  get #alarm(): ServiceAlarm | undefined {
    return (this.#raised ?? this.log).alarm;
  }

  /** Starts the wait for a restart again. What keeps a service from being restarted may also have stopped it, so it may boot next. */
  postpone(): void {
    this.#waitsFromMs = this.#ports.clock.nowMs();
  }

  /** Brings the outages and the alert up to date. Call it after a probe has changed the state, and about once a second. */
  review(): void {
    this.log.sync();
    if (this.health.state === "up" || (this.log.open !== undefined && !this.#hasBegunOutage))
      this.#isPastBoot = true;
    if (!this.isReady) return;
    if (this.health.state === "down") this.#reviewDown();
    else if (this.health.state === "up") this.#reviewUp();
    else if (this.health.isStopped) this.#endOutage("was stopped");
  }

  /** Restarts it, and records that in the open outage. Call it only while it {@link isRestartable}. */
  async restart(isManual: boolean): Promise<CommandEnd> {
    const { log, wallMs } = this.#ports;
    const run = this.member.restart as NonNullable<RestartSettings["restart"]>;
    const { startMs } = this.log.open ?? this.#beginOutage(false);
    const before = this.log.open?.restarts.at(-1);
    const begun: ServiceRestart = { atMs: Math.round(wallMs()), ...(isManual && { isManual }) };
    // Before the command, so that a crash of the mesh does not reset the count.
    this.log.update(startMs, ({ restarts }) => ({ restarts: withRestart(restarts, begun) }));
    log.warn({ service: this.name }, "restarting a service");
    const end = await run(isManual);
    const { output, isRefused, ...outcome } = end;
    const level = end.exitCode === 0 ? "info" : "warn";
    log[level]({ service: this.name, ...end }, "the restart command of a service has ended");
    this.postpone();
    this.log.update(startMs, ({ restarts }) => ({
      restarts: restarts.map((each) => (each === begun ? { ...begun, ...outcome } : each)),
    }));
    const alarm = this.#isReleased || this.isUnderMaintenance ? undefined : this.#alarm;
    if (alarm !== undefined && isRefused && end.error !== before?.error)
      this.#raise(alarm, `is still down, and Docker did not restart it: ${end.error}`);
    return end;
  }

  /** Another node probes it from now on, or the mesh stops. Its outage and its alert stay as they are stored. */
  release(): void {
    this.#isReleased = true;
    this.#ports.alerts.forget(this.name);
  }

  /** It is no member any more. Ends its outage and its alert. */
  async remove(): Promise<void> {
    this.#isReleased = true;
    await this.log.syncing;
    this.#endOutage("was removed from the members");
  }

  #endOutage(why: string): void {
    this.log.end();
    if (this.#alarm !== undefined) this.#raise(undefined, why);
  }

  #dueStep(): "restart" | "give up" | undefined {
    if (!this.isRestartable || this.log.open === undefined) return undefined;
    const { remedy, bootingSinceMs = Number.NEGATIVE_INFINITY } = this.health;
    const { startupMs } = this.member;
    const nowMs = this.#ports.clock.nowMs();
    if (remedy !== "restart" || nowMs - bootingSinceMs < startupMs) return undefined;
    const count = restartCount(this.log.outages);
    if (nowMs - this.#waitsFromMs < restartWaitMs(startupMs, count)) return undefined;
    return count < MAX_RESTARTS ? "restart" : "give up";
  }

  #beginOutage(isMaintenance: boolean): StoredOutage {
    const { failure: reason = "", failingSinceMs } = this.health;
    const startMs = Math.round(failingSinceMs + wallOffsetMs(this.#ports.clock));
    this.#hasBegunOutage = true;
    this.log.begin({ startMs, reason, restarts: [], ...(isMaintenance && { isMaintenance }) });
    return this.log.open as StoredOutage;
  }

  #reviewDown(): void {
    const isMaintenance = this.isUnderMaintenance;
    const { startMs, isGivenUp } = this.log.open ?? this.#beginOutage(isMaintenance);
    if (isMaintenance) return void this.postpone();
    const { failure } = this.health;
    if (this.#alarm === undefined) {
      if (this.isInFirstBoot) return;
      const flaps = isFlapping(this.log.outages)
        ? `. It has had ${FLAPPING_OUTAGES} outages in an hour, so this alert lasts until it has been up for ${spanOf(STABLE_MS)}`
        : "";
      this.#raise({ level: "down", sinceMs: startMs }, `is down: ${failure}${flaps}`);
    }
    const givesUp = !isGivenUp && this.restarting === undefined && this.#dueStep() === "give up";
    if (givesUp) {
      this.log.update(startMs, () => ({ isGivenUp: true }));
      this.#ports.log.error({ service: this.name }, "a service is given up, and needs an operator");
    }
    const { level, sinceMs } = this.#alarm as ServiceAlarm;
    if (!isGivenUp && !givesUp) return void this.#keepListed(`is down: ${failure}`);
    const { lastRestart } = this;
    const last =
      lastRestart?.exitCode === 0 ? "" : ` (the last: ${describeRestartEnd(lastRestart)})`;
    const text = `is given up after ${MAX_RESTARTS} restarts${last}: ${failure}`;
    if (level === "down") this.#raise({ level: "given up", sinceMs }, text);
    else this.#keepListed(text);
  }

  #reviewUp(): void {
    const { open } = this.log;
    const { wallMs, recovered } = this.#ports;
    if (open !== undefined) {
      this.log.end();
      if (open.isMaintenance !== true) recovered(Math.max(0, wallMs() - open.startMs));
    }
    const alarm = this.#alarm;
    if (alarm === undefined) return;
    const { outages } = this.log;
    const endMs = outages.at(-1)?.endMs ?? wallMs();
    const flaps = isFlapping(outages);
    if (flaps && wallMs() - endMs < STABLE_MS)
      return void this.#keepListed(
        `keeps going down, and has been up for less than ${spanOf(STABLE_MS)}`,
      );
    const restarts = outages.at(-1)?.restarts.length ?? 0;
    const helped = restarts === 0 ? "" : ` and ${restarts} restart${restarts === 1 ? "" : "s"}`;
    const text = flaps
      ? `has been up for ${spanOf(STABLE_MS)}`
      : `is up again after ${spanOf(endMs - alarm.sinceMs)}${helped}`;
    this.#raise(undefined, text);
  }

  /** Lists the firing alert without sending it, because an earlier process or node may have raised it. */
  #keepListed(text: string): void {
    this.#ports.alerts.keep(this.#alertOf("firing", this.#alarm as ServiceAlarm, text));
  }

  /** Without an alarm, resolves the current one. */
  #raise(alarm: ServiceAlarm | undefined, text: string): void {
    const alert = this.#alertOf(
      alarm ? "firing" : "resolved",
      alarm ?? (this.#alarm as ServiceAlarm),
      text,
    );
    this.#raised = { alarm };
    this.#ports.alerts.raise(alert, () => this.log.setAlarm(alarm));
  }

  #alertOf(state: Alert["state"], { sinceMs }: ServiceAlarm, text: string): Alert {
    return { subject: this.name, state, text: `${this.name} ${text}`, sinceMs };
  }
}

function withRestart(restarts: readonly ServiceRestart[], added: ServiceRestart): ServiceRestart[] {
  const all = [...restarts, added];
  const dropped = all.filter(({ isManual }) => isManual).slice(0, -MAX_MANUAL_RESTARTS);
  return all.filter((each) => !dropped.includes(each));
}

/** A duration for an alert, such as `45 s`, `10 min` or `3.5 h`. */
function spanOf(ms: number): string {
  const seconds = Math.max(1, Math.round(ms / 1000));
  if (seconds < 120) return `${seconds} s`;
  return seconds < 7200 ? `${Math.round(seconds / 60)} min` : `${(seconds / 3600).toFixed(1)} h`;
}
