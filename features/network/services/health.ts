import type { Clock } from "../../../base/api/actor/ports.ts";
import type { ServiceState } from "../../../base/api/named/services.ts";
import type { Probe, ProbeAnswer, ProbeTarget } from "../../../base/platform/http/http-probe.ts";
import {
  connectionProblem,
  isDownStatus,
  isMisconfigured,
  isNotListening,
  PROBES_UNTIL_DOWN,
} from "../../../base/platform/http/http-retry.ts";
import type { LoopBatches } from "../../../base/platform/loop-batches.ts";
import type { Scheduler } from "../../../base/platform/scheduler.ts";
import type { Member } from "./options.ts";
import { maskSecrets } from "./secrets.ts";
import type { Findings, Remedy } from "./supervised-service.ts";
import { probeUrlOf, withSlashIfRedirected } from "./urls.ts";
import type { Workload } from "./workload.ts";

/**
 * The latency comes from this many recent round trips. The longer ones include waits for either side, so it uses the
 * second shortest, and the shortest while there are fewer.
 */
const SAMPLES = 5;
/** The start slows the first probe down, so this many come sooner than a heartbeat: after three spreads, or this many ms. */
const [QUICK_PROBES, QUICK_SPREADS, MIN_QUICK_MS] = [3, 3, 300];
/** A probe's default time limit, as a share of a heartbeat. With it, a service that hangs is down within three heartbeats. */
const TIMEOUT_SHARE = 0.8;
/** The time limit is counted in this many steps, so that a pause of this thread is not taken for the service's silence. */
const TIMEOUT_STEPS = 8;
/** Consecutive open connections after which a server that has closed them at once counts as one that keeps them. A slow accept looks like one. */
const OPEN_PROBES = 3;
/** The failure of a `tcp://` member behind a proxy that has nothing to connect to. It is stored as the reason of outages. */
export const CLOSED_AT_ONCE =
  "TCP connect failed: closed at once, as by a proxy whose server is gone";

/** The dependencies of {@link ServiceHealth}. */
export interface HealthPorts {
  readonly prepareProbe: (target: ProbeTarget) => Probe;
  /** Keeps probes from delaying calls on a thread that cannot keep up with them. */
  readonly batches: Pick<LoopBatches, "join">;
  readonly clock: Clock;
  readonly later: Scheduler;
  readonly heartbeatMs: number;
  /** The time over which the members' first probes are spread, ms. */
  readonly spreadMs: number;
  /** Regular probes begin at multiples of this time, ms. It divides the heartbeat. */
  readonly slotMs: number;
}

/** A member with what its probes need. */
interface Target {
  readonly member: Member;
  readonly workload: Workload;
  readonly url: string;
  readonly timeoutMs: number;
  readonly probe: Probe;
  /** The probe of the URL with a slash appended; prepared at the first redirect to it. */
  slashProbe?: Probe;
}

/** One probe, from when it is due. */
interface Attempt {
  readonly answersBefore: number;
  abandon: (() => void) | undefined;
  cancelStep: (() => void) | undefined;
  steps: number;
}

/** Probes one service at each heartbeat, to learn whether it is up, and its latency. */
export class ServiceHealth implements Findings {
  state: ServiceState = "unknown";
  /** How the latest probe failed, such as `GET /health answered 502`; undefined if it did not. */
  failure: string | undefined;
  /** When the first of the consecutive failed probes ended, ms of the mesh clock. */
  failingSinceMs = 0;
  remedy: Remedy = "restart";
  bootingSinceMs: number | undefined;
  /** Its server closes each connection at once, and always has, so it cannot be told from a proxy without a server. */
  closesAtOnce = false;
  /** The latest probe's status, if that is no 2xx and counts as good only because the member has no `expect`. */
  doubtfulStatus: number | undefined;
  /** One way, ms; NaN before the first answer. */
  latencyMs: number = Number.NaN;
  readonly #ports: HealthPorts;
  readonly #phase: number;
  readonly #onProbed: (before: ServiceState) => void;
  #target: Target;
  #roundTripsMs: number[] = [];
  #probes = 0;
  #failures = 0;
  /** The open connections that have yet to be seen before a close at once counts as a failure. */
  #openProbesLeft = 1;
  #cancelNext: (() => void) | undefined;
  #attempt: Attempt | undefined;

  /** `phase`, from 0 to 1, spreads the probes of a kind's members over the heartbeat. */
  constructor(
    member: Member,
    workload: Workload,
    ports: HealthPorts,
    phase: number,
    onProbed: (before: ServiceState) => void,
  ) {
    this.#ports = ports;
    this.#phase = phase;
    this.#onProbed = onProbed;
    this.#target = this.#targetOf(member, workload);
  }

  /** Uses new settings from the next probe on. The state stays until probes change it. */
  retarget(member: Member, workload: Workload): void {
    this.#endAttempt();
    if (member.url !== this.#target.member.url) this.#openProbesLeft = 1;
    this.#target = this.#targetOf(member, workload);
  }

  /** An earlier process or another node has seen its server keep connections open. */
  expectOpenConnections(): void {
    this.#openProbesLeft = 0;
  }

  /** Begins to probe, unless it already does. */
  start(): void {
    if (this.#cancelNext === undefined) this.#schedule();
  }

  /** Ends the probes, and forgets what they have found. */
  stop(): void {
    if (this.#cancelNext === undefined) return;
    this.#cancelNext();
    this.#endAttempt();
    this.#cancelNext = this.failure = this.doubtfulStatus = this.bootingSinceMs = undefined;
    this.state = "unknown";
    this.latencyMs = Number.NaN;
    this.#roundTripsMs = [];
    this.#probes = this.#failures = 0;
  }

  /** Records a request's round trip, ms. If it is much shorter than the probes', those include work of the service. */
  noteRoundTrip(ms: number): void {
    if (!(ms < this.latencyMs)) return;
    this.#roundTripsMs.fill(ms);
    this.latencyMs = ms / 2;
  }

  #targetOf(member: Member, workload: Workload): Target {
    const url = probeUrlOf(member);
    const timeoutMs = member.probeTimeoutMs ?? TIMEOUT_SHARE * this.#ports.heartbeatMs;
    const probe = this.#ports.prepareProbe({ ...member, url, timeoutMs });
    return { member, workload, url, timeoutMs, probe };
  }

  #schedule(): void {
    this.#cancelNext = this.#ports.later(this.#delayMs(), this.#onDue);
  }

  readonly #onDue = (): void => {
    this.#probes++;
    this.#schedule();
    if (this.#attempt !== undefined) return;
    const answersBefore = this.#target.workload.answers;
    const attempt: Attempt = { answersBefore, abandon: undefined, cancelStep: undefined, steps: 0 };
    this.#attempt = attempt;
    void this.#ports.batches.join().then(() => {
      if (this.#attempt !== attempt) return;
      this.#awaitStep(attempt);
      attempt.abandon = this.#target.probe(this.#onFirstOutcome);
    });
  };

  #delayMs(): number {
    const { heartbeatMs, spreadMs, slotMs, clock } = this.#ports;
    if (this.#probes > QUICK_PROBES) {
      const nowMs = clock.nowMs();
      return Math.round((nowMs + heartbeatMs) / slotMs) * slotMs - nowMs;
    }
    const quickMs = Math.min(heartbeatMs, Math.max(MIN_QUICK_MS, QUICK_SPREADS * spreadMs));
    // Where the period grows, the phase spreads the members' probes over the new one.
    const between = (fromMs: number, toMs: number): number =>
      fromMs + this.#phase * (toMs - fromMs);
    if (this.#probes === 0) return between(0, spreadMs);
    if (this.#probes === 1) return between(spreadMs, quickMs);
    return this.#probes < QUICK_PROBES ? quickMs : between(quickMs, heartbeatMs);
  }

  #awaitStep(attempt: Attempt): void {
    const { timeoutMs, workload } = this.#target;
    attempt.cancelStep = this.#ports.later(timeoutMs / TIMEOUT_STEPS, () => {
      if (++attempt.steps < TIMEOUT_STEPS) return void this.#awaitStep(attempt);
      this.#endAttempt();
      if (!workload.explainsSilence(attempt.answersBefore))
        this.#failed(`failed: no answer within ${Math.round(timeoutMs)} ms`);
    });
  }

  #endAttempt(): void {
    this.#attempt?.cancelStep?.();
    this.#attempt?.abandon?.();
    this.#attempt = undefined;
  }

  /** Follows a redirect that only appends a slash, unless the member expects that status. */
  readonly #onFirstOutcome = (outcome: ProbeAnswer | Error): void => {
    const target = this.#target;
    const isRedirect = "location" in outcome && outcome.location !== undefined;
    const url = isRedirect ? withSlashIfRedirected(target.url, outcome, target.member) : undefined;
    if (url === undefined) return void this.#onOutcome(outcome);
    target.slashProbe ??= this.#ports.prepareProbe({
      ...target.member,
      url,
      timeoutMs: target.timeoutMs,
    });
    (this.#attempt as Attempt).abandon = target.slashProbe(this.#onOutcome);
  };

  readonly #onOutcome = (outcome: ProbeAnswer | Error): void => {
    const { member, workload } = this.#target;
    this.#attempt?.cancelStep?.();
    this.#attempt = undefined;
    if (!("roundTripMs" in outcome))
      return void this.#failed(
        `failed: ${maskSecrets(connectionProblem(outcome), member)}`,
        outcome,
      );
    workload.noteProbeAnswered();
    const { status, isClosedAtOnce = false } = outcome;
    if (this.#openProbesLeft > 0)
      this.#openProbesLeft = isClosedAtOnce ? OPEN_PROBES : this.#openProbesLeft - 1;
    else if (isClosedAtOnce) return void this.#noteFailure(CLOSED_AT_ONCE);
    const isGood =
      status === undefined || (member.expect?.includes(status) ?? !isDownStatus(status));
    if (isGood) this.#succeeded(outcome);
    else this.#failed(`answered ${status}`);
  };

  #succeeded({ status = 0, roundTripMs, isClosedAtOnce = false }: ProbeAnswer): void {
    const before = this.state;
    if (this.#roundTripsMs.push(roundTripMs) > SAMPLES) this.#roundTripsMs.shift();
    this.latencyMs = usualRoundTripMs(this.#roundTripsMs) / 2;
    this.state = "up";
    this.failure = this.bootingSinceMs = undefined;
    this.closesAtOnce = isClosedAtOnce;
    this.doubtfulStatus = status >= 300 && !this.#target.member.expect ? status : undefined;
    this.#failures = 0;
    this.#onProbed(before);
  }

  #failed(how: string, error?: Error): void {
    this.#noteFailure(`${probeLabelOf(this.#target.member)} ${how}`, error);
  }

  #noteFailure(failure: string, error?: Error): void {
    const before = this.state;
    const nowMs = this.#ports.clock.nowMs();
    this.failure = failure;
    this.remedy = isMisconfigured(error) ? "heal" : "restart";
    this.bootingSinceMs = isNotListening(error) ? undefined : (this.bootingSinceMs ?? nowMs);
    this.doubtfulStatus = undefined;
    this.closesAtOnce = false;
    if (this.#failures++ === 0) this.failingSinceMs = nowMs;
    if (this.#failures >= PROBES_UNTIL_DOWN || before === "unknown") this.state = "down";
    this.#onProbed(before);
  }
}

/** Without a sort, which allocates more than a kilobyte even for five numbers. */
function usualRoundTripMs(samples: readonly number[]): number {
  let shortest = Number.POSITIVE_INFINITY;
  let second = Number.POSITIVE_INFINITY;
  for (const ms of samples) {
    second = Math.min(second, Math.max(shortest, ms));
    shortest = Math.min(shortest, ms);
  }
  return samples.length < SAMPLES ? shortest : second;
}

/** Names a member's probe in errors. A query may contain a secret, and so may a long segment of the member's own path. */
function probeLabelOf(member: Member): string {
  if (member.isTcp) return "TCP connect";
  return `GET ${member.health?.split("?")[0] ?? maskSecrets(new URL(member.url).pathname, member)}`;
}
