/** Whether a container is up, down, starting or stopped. Its state does not show who ended it, so this also reads its events. */
import { defined } from "../../../base/coordination/primitives/values.ts";
import type { ContainerDetails, ContainerEvent, ListedContainer } from "./docker-engine.ts";
import { STABLE_MS } from "./restart-policy.ts";
import type { Remedy } from "./supervised-service.ts";

/** Docker restarts a container "again and again" after this many early or failed ends within {@link STABLE_MS}. */
const LOOP_ENDS = 3;
const [SIGKILL, SIGTERM] = [9, 15];
/** A container has died of a signal only if it has ended this soon after it, ms. */
const SIGNAL_MS = 5000;
/** A process that a signal has killed has this exit code, plus the signal's number. */
const KILLED = 128;
/** The exit codes of SIGKILL and SIGTERM. */
const STOP_CODES = [KILLED + SIGKILL, KILLED + SIGTERM];
/** A container that has stopped is inspected at every so many lists, because a failed start shows in no event and no list. */
const LISTS_PER_RECHECK = 12;

/** What Docker's answers mean for a container's agent. */
export type Verdict =
  | { readonly is: "up" | "starting" | "stopped" }
  | { readonly is: "down"; readonly failure: string; readonly remedy: Remedy };

const [UP, STARTING, STOPPED] = [{ is: "up" }, { is: "starting" }, { is: "stopped" }] as const;

/** The times that the verdicts depend on, ms. */
export interface LifeTimes {
  readonly heartbeatMs: number;
  readonly startupMs: number;
}

/** One container, from its creation to its removal. An update replaces it with another. Times are ms of the mesh clock. */
export class ContainerLife {
  /** When it was last seen to start. */
  startedMs: number | undefined;
  readonly #times: LifeTimes;
  #listed: ListedContainer | undefined;
  #details: ContainerDetails | undefined;
  #hasNews = false;
  #hasGap = false;
  /** It has been seen running, or has replaced another container. */
  #hasRun = false;
  #listsSinceDetails = 0;
  /** When it was last asked to stop, since its start. */
  #askedMs: number | undefined;
  /** When each signal was last sent to it, since its start. */
  readonly #signals = new Map<number, number>();
  #isOutOfMemory = false;
  /** The mesh has asked for its restart, and it has not started since. */
  #isRestarting = false;
  /** The engine has answered that request with an error. */
  #isRestartRefused = false;
  /** Its end has been seen as an event. */
  #hasDied = false;
  /** Its latest unasked ends that were early or failed, oldest first. */
  #ends: { readonly atMs: number; readonly how: string }[] = [];
  /** Its latest unasked end with an error, and when a verdict first had that. */
  #crash: { readonly how: string; reportedMs?: number } | undefined;

  constructor(times: LifeTimes) {
    this.#times = times;
  }

  /** Whether it has been asked to stop since its start. */
  get isAskedToStop(): boolean {
    return this.#askedMs !== undefined;
  }

  /** Whether it has a health check, as far as is known. */
  get hasCheck(): boolean {
    return (this.#listed?.health ?? this.#details?.health) !== undefined;
  }

  /** See {@link ContainerDetails.stopTimeoutMs}. */
  get stopTimeoutMs(): number | undefined {
    return this.#details?.stopTimeoutMs;
  }

  /** Undefined unless it has ended. */
  get exitCode(): number | undefined {
    const { state, exitCode } = this.#details ?? this.#listed ?? {};
    return state === "exited" ? exitCode : undefined;
  }

  /** The mesh restarts it, so the request to stop that follows is not its owner's. */
  noteRestart(): void {
    this.#isRestarting = true;
  }

  /** The restart has failed, which may have left it stopped. */
  noteRefusedRestart(): void {
    this.#isRestartRefused = this.#hasNews = true;
  }

  noteEvent({ action, signal, exitCode }: ContainerEvent, nowMs: number): void {
    this.#hasNews = true;
    if (action === "start") {
      this.startedMs = nowMs;
      this.#noteStart();
    } else if (action === "oom") this.#isOutOfMemory = true;
    else if (action === "kill") this.#noteSignal(signal, nowMs);
    else if (action === "stop") this.#noteAsked(nowMs);
    else if (action === "die") this.#noteDeath(exitCode, nowMs);
  }

  /** The stream of events has had a gap, in which it may have been started or stopped. */
  noteGap(): void {
    this.#hasNews = this.#hasGap = true;
  }

  /** An update has given it the name of another container, so a failed start is an outage. */
  noteReplacement(): void {
    this.#hasRun = true;
  }

  /** Takes its row of the list, and returns whether {@link noteDetails} has to follow. */
  noteListed(listed: ListedContainer): boolean {
    const { state, health, isYoung } = listed;
    const before = this.#listed;
    this.#listed = listed;
    if (state === "running" || state === "paused") this.#hasRun = true;
    if (state === "running" && this.#hasGap) this.#noteStart();
    this.#hasGap = false;
    const known = this.#details ?? before;
    // A row shows no failed start. One without health may be Podman's, and then differs from each inspection.
    const isNew =
      known === undefined
        ? isYoung || state !== "running" || health === undefined
        : state !== known.state || (state === "running" && health !== known.health);
    const hasNews = this.#hasNews;
    this.#hasNews = false;
    const isExpected = this.#hasRun || this.#details?.isPermanent !== false;
    const mayFailToStart = isExpected && (state === "exited" || state === "created");
    const isDue = mayFailToStart && ++this.#listsSinceDetails >= LISTS_PER_RECHECK;
    return hasNews || isNew || isDue || state === "restarting" || health === "unhealthy";
  }

  noteDetails(details: ContainerDetails, nowMs: number): void {
    const { state, restartCount = 0 } = details;
    // The mesh has started in the middle of a loop.
    if (
      this.#details === undefined &&
      restartCount >= LOOP_ENDS &&
      (state === "restarting" ||
        (this.#listed?.isYoung && !this.#hasDied && this.startedMs === undefined))
    ) {
      const how = state === "restarting" ? endOf(details) : "exited";
      this.#ends = Array(LOOP_ENDS).fill({ atMs: nowMs, how });
    }
    const isFirst = this.#details === undefined;
    this.#details = details;
    // Only now is its signal to stop known.
    if (isFirst) for (const [signal, atMs] of this.#signals) this.#noteSignal(signal, atMs);
    this.#listsSinceDetails = 0;
  }

  /**
   * Its inspection has failed, as it can while the engine is starting it, so its row of the list stands in. What no row
   * has is kept, because a loop or a failed start would otherwise seem to be over.
   */
  noteFailedInspection(listed: ListedContainer, nowMs: number): void {
    const { state, error = "", restartCount = 0, health } = this.#details ?? {};
    const { isPermanent, stopTimeoutMs, stopSignal } = this.#details ?? {};
    const kept = {
      ...defined({ isPermanent, stopTimeoutMs, stopSignal }),
      health: listed.health ?? (state === listed.state ? health : undefined),
      error: state === listed.state ? error : "",
      restartCount: listed.state === "restarting" ? Math.max(1, restartCount) : restartCount,
    };
    this.noteDetails({ ...listed, ...kept }, nowMs);
  }

  /** Call it after {@link noteListed}. `openReason` is the reason of its agent's open outage. */
  verdict(nowMs: number, openReason: string | undefined): Verdict {
    const { state } = this.#details ?? (this.#listed as ListedContainer);
    if (state === "running") return this.#whileRunning(nowMs);
    const details = this.#details;
    if (details === undefined || state === "paused") return STOPPED;
    if (details.error && (details.isPermanent || this.#hasRun || openReason !== undefined))
      return { is: "down", failure: `could not start: ${details.error}`, remedy: "heal" };
    if (this.isAskedToStop && this.#isRestartRefused)
      return {
        is: "down",
        failure: "was stopped for a restart, and did not start",
        remedy: "heal",
      };
    if (this.isAskedToStop) return STOPPED;
    const isOutOfMemory = details.isOutOfMemory === true || this.#isOutOfMemory;
    const failure = endOf({ ...details, isOutOfMemory });
    const isClean = details.exitCode === 0 && !isOutOfMemory;
    if (state === "restarting")
      return this.#loop(nowMs) ?? (isClean ? STARTING : { is: "down", failure, remedy: "none" });
    if (isClean || !(this.#hasRun || openReason !== undefined)) return STOPPED;
    // Without the events, as when the engine shuts down, only the exit code shows a request.
    const seemsAsked = !this.#hasDied && !isOutOfMemory && STOP_CODES.includes(details.exitCode);
    return seemsAsked && failure !== openReason ? STOPPED : { is: "down", failure, remedy: "heal" };
  }

  #whileRunning(nowMs: number): Verdict {
    // It has ignored the signal.
    if (nowMs - (this.#askedMs ?? nowMs) > STABLE_MS) this.#askedMs = undefined;
    if (this.#isRestartRefused && !this.isAskedToStop)
      this.#isRestarting = this.#isRestartRefused = false;
    const loop = this.#loop(nowMs);
    if (loop !== undefined) {
      this.#crash = undefined;
      return loop;
    }
    // Docker's restart policy can be faster than any poll.
    const crash = this.#details?.restartCount ? this.#crash : undefined;
    if (crash !== undefined) {
      crash.reportedMs ??= nowMs;
      if (nowMs - crash.reportedMs < this.#times.heartbeatMs)
        return { is: "down", failure: crash.how, remedy: "none" };
    }
    const { health } = this.#details ?? (this.#listed as ListedContainer);
    if (health !== "unhealthy") return health === "starting" ? STARTING : UP;
    if (this.isAskedToStop && !this.#isRestarting) return STOPPED;
    const { failingStreak, checkOutput, isCheckBroken } = this.#details ?? {};
    // After a pause, Docker says `unhealthy` until the next check.
    if (failingStreak === 0) return STARTING;
    const how = isCheckBroken ? "cannot be run" : "fails";
    const failure = `its health check ${how}${checkOutput ? `: ${checkOutput}` : ""}`;
    return {
      is: "down",
      failure,
      remedy: isCheckBroken || this.isAskedToStop ? "none" : "restart",
    };
  }

  /** A loop is over once the container has run for its time to boot. */
  #loop(nowMs: number): Verdict | undefined {
    const { state, restartCount = 0 } = this.#details ?? {};
    const [first, last] = [this.#ends[0], this.#ends[LOOP_ENDS - 1]];
    if (last === undefined || restartCount === 0 || last.atMs - first.atMs > STABLE_MS)
      return undefined;
    if (state === "running" && nowMs - Math.max(last.atMs, this.startedMs ?? 0) >= this.#bootMs)
      return undefined;
    return {
      is: "down",
      failure: `Docker restarts it again and again; it last ${last.how}`,
      remedy: "none",
    };
  }

  get #bootMs(): number {
    return Math.max(this.#times.startupMs, 2 * this.#times.heartbeatMs);
  }

  #noteStart(): void {
    this.#askedMs = undefined;
    this.#signals.clear();
    this.#hasRun = true;
    this.#hasDied = this.#isOutOfMemory = this.#isRestarting = this.#isRestartRefused = false;
  }

  /** Other signals ask it to reload or to dump its threads. An event that names none counts as a request to stop. */
  #noteSignal(signal: number, atMs: number): void {
    this.#signals.set(signal, atMs);
    const stopSignal = this.#details && (this.#details.stopSignal ?? SIGTERM);
    if (Number.isNaN(signal) || signal === SIGKILL || signal === stopSignal) this.#noteAsked(atMs);
  }

  #noteAsked(nowMs: number): void {
    this.#askedMs = nowMs;
    this.#ends = [];
    this.#crash = undefined;
  }

  #noteDeath(exitCode: number, nowMs: number): void {
    this.#hasDied = this.#hasRun = true;
    const signalMs = this.#signals.get(exitCode - KILLED) ?? Number.NEGATIVE_INFINITY;
    if (nowMs - signalMs <= SIGNAL_MS) this.#noteAsked(nowMs);
    const isEarly = nowMs - (this.startedMs ?? Number.NEGATIVE_INFINITY) < this.#bootMs;
    const hasFailed = exitCode !== 0 || this.#isOutOfMemory;
    if (this.isAskedToStop || !(hasFailed || isEarly)) return;
    const how = endOf({ exitCode, isOutOfMemory: this.#isOutOfMemory });
    if (hasFailed) this.#crash = { how };
    this.#ends = [...this.#ends, { atMs: nowMs, how }].slice(-LOOP_ENDS);
  }
}

function endOf({
  exitCode,
  isOutOfMemory,
}: Pick<ContainerDetails, "exitCode" | "isOutOfMemory">): string {
  return `${isOutOfMemory ? "ran out of memory and " : ""}exited with code ${exitCode}`;
}
