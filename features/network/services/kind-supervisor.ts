import type { Semaphore } from "../../../base/platform/http/semaphore.ts";
import type { CommandEnd } from "../../../base/platform/run-command.ts";
import { hasSharedCause } from "./restart-policy.ts";
import type { SupervisedService, SupervisionPorts } from "./supervised-service.ts";

/** How many of a kind's members are down, and how many have failed their latest probe, which includes those. */
export interface Trouble {
  readonly down: number;
  readonly failing: number;
}

const NO_TROUBLE: Trouble = { down: 0, failing: 0 };

/** The dependencies of {@link KindSupervisor}. */
export interface KindSupervisorPorts extends Pick<SupervisionPorts, "alerts" | "wallMs" | "warn"> {
  /** Limits the commands that run at once, for all kinds of this node. */
  readonly commands: Semaphore;
  /** The number of the kind's members, on all nodes. */
  readonly memberCount: () => number;
  /** The trouble of the members that other nodes probe; undefined on a single node. */
  readonly troubleElsewhere: (() => Promise<Trouble>) | undefined;
}

/** Decides which services of one kind are restarted. It restarts none while most are down. */
export class KindSupervisor {
  /** The services that this node probes, by name. */
  readonly services: Map<string, SupervisedService> = new Map();
  readonly #subject: string;
  readonly #ports: KindSupervisorPorts;
  #elsewhere = NO_TROUBLE;
  #isAsking = false;
  /** The local count at the last time that the other nodes were asked. */
  #askedAtDown = 0;
  /** Since when the cause has seemed shared, ms since the epoch. */
  #sharedSinceMs: number | undefined;

  constructor(kind: string, ports: KindSupervisorPorts) {
    this.#subject = `${kind}:*`;
    this.#ports = ports;
  }

  /** Whether so many members are down that none is restarted. */
  get withholdsRestarts(): boolean {
    return this.#sharedSinceMs !== undefined;
  }

  /** Call it about once a second. */
  tick(): void {
    for (const service of this.services.values()) service.review();
    const { troubleElsewhere } = this.#ports;
    const { down } = this.#troubleHere();
    if (down === 0) this.#elsewhere = NO_TROUBLE;
    if (troubleElsewhere === undefined || down === 0) this.#decide();
    else if (
      down !== this.#askedAtDown ||
      this.#sharedSinceMs !== undefined ||
      this.#due().length > 0
    )
      return void this.#askAndDecide(troubleElsewhere, down);
    this.#askedAtDown = down;
  }

  /** Resolves when the reads and writes of outages that are under way have ended. Never rejects. */
  synced(): Promise<unknown> {
    return Promise.all(Array.from(this.services.values(), ({ log }) => log.syncing));
  }

  /** Restarts a service for `heal`, without the policy's waits and counts. Resolves to undefined if no command ran for it. */
  async restartNow(service: SupervisedService): Promise<CommandEnd | undefined> {
    const before = service.lastRestart;
    await service.restarting;
    if (service.lastRestart !== before) return { ...service.lastRestart, output: "" };
    return this.#restart(service, true, () => service.isRestartable);
  }

  async #askAndDecide(ask: () => Promise<Trouble>, down: number): Promise<void> {
    if (this.#isAsking) return;
    this.#isAsking = true;
    this.#askedAtDown = down;
    // Without an answer, the last one stays in use.
    await ask().then(
      (trouble) => (this.#elsewhere = trouble),
      (error) => this.#ports.warn({ error: `${error}` }, "the services of other nodes are unknown"),
    );
    this.#isAsking = false;
    this.#decide();
  }

  #decide(): void {
    const { down } = this.#troubleHere();
    this.#reviewSharedCause(down + this.#elsewhere.down);
    if (down === 0) return;
    if (this.#sharedSinceMs !== undefined)
      for (const service of this.services.values()) service.postpone();
    else if (!this.#mayBeShared())
      for (const service of this.#due())
        void this.#restart(service, false, () => service.isRestartDue && !this.#mayBeShared());
  }

  #due(): SupervisedService[] {
    return [...this.services.values()].filter((each) => !each.restarting && each.isRestartDue);
  }

  /**
   * Probes are spread over a heartbeat, so services that die together go down one by one. When the first is down, each of
   * the others has already failed one probe.
   */
  #mayBeShared(): boolean {
    const failing = this.#troubleHere().failing + this.#elsewhere.failing;
    return hasSharedCause(failing, this.#ports.memberCount());
  }

  #reviewSharedCause(down: number): void {
    const { alerts, memberCount, wallMs } = this.#ports;
    const isShared = hasSharedCause(down, memberCount());
    if (isShared === (this.#sharedSinceMs !== undefined)) return;
    const subject = this.#subject;
    const sinceMs = this.#sharedSinceMs ?? Math.round(wallMs());
    this.#sharedSinceMs = isShared ? sinceMs : undefined;
    if (!isShared) {
      const text = `${subject}: at least half of the members are up again, and restarts resume`;
      return void alerts.raise({ subject, state: "resolved", text, sinceMs });
    }
    const text = `${subject}: more than half of the ${memberCount()} members are down. The cause is probably shared, so none is restarted`;
    const alert = { subject, state: "firing", text, sinceMs } as const;
    const inherited = [...this.services.values()].filter((each) => each.hasInheritedAlarm);
    // An earlier process that reported this many members has also reported their shared cause.
    if (hasSharedCause(inherited.length, memberCount())) alerts.keep(alert);
    else alerts.raise(alert);
  }

  /** `isWanted` is asked once it is the command's turn, because the service may have recovered by then. */
  #restart(
    service: SupervisedService,
    isManual: boolean,
    isWanted: () => boolean,
  ): Promise<CommandEnd | undefined> {
    const { commands } = this.#ports;
    const restarting = commands
      .enter()
      .then(() => (isWanted() ? service.restart(isManual) : undefined))
      .finally(() => {
        commands.leave();
        service.restarting = undefined;
      });
    service.restarting = restarting;
    return restarting;
  }

  /** Members under maintenance are down on purpose, and do not count. */
  #troubleHere(): Trouble {
    let [down, failing] = [0, 0];
    for (const service of this.services.values()) {
      if (service.health.failure === undefined || service.isUnderMaintenance) continue;
      failing++;
      if (service.health.state === "down" && service.isReady && !service.isInFirstBoot) down++;
    }
    return failing === 0 ? NO_TROUBLE : { down, failing };
  }
}
