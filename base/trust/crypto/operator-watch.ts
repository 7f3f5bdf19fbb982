/**
 * Detects a compromised operator (the `orchestrator_compromise` threat). Each action and login event is checked against
 * rules, and the first broken rule raises an alarm. The response to an alarm is decided elsewhere.
 *
 * Submitting work is not administration: ten thousand tasks a second is normal use. Tasks, messages and status queries
 * therefore count toward no limit, except wide-reaching work right after a grant. What counts is administration: taking
 * agents out of service, disabling safeguards, changing keys, deciding conflicts, and reading agents' data.
 */

import type {
  ActKind,
  Enrolment,
  NearAlarm,
  Operator,
  OperatorAct,
  OperatorRule,
  OperatorSign,
} from "../../api/services/trust-types.ts";
import { setNewest } from "../../coordination/primitives/bounded-map.ts";
import { ActBaseline, type KeptBaseline } from "./act-baseline.ts";
import { ActWindow } from "./act-window.ts";

/** A rule that was broken. */
export interface OperatorAlarm {
  readonly rule: OperatorRule;
  /** A readable explanation, with the figures. */
  readonly why: string;
  /** True if the mesh is to be frozen; otherwise the alarm is only reported. */
  readonly freezes: boolean;
}

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

/** A session that is idle for longer has ended, even without a logout. */
export const SESSION_MS: number = 15 * MINUTE_MS;

/** The rules' thresholds and windows, as counts, shares and ms. Exceeding one within its window breaks the rule. */
const LIMITS = {
  badSignatures: 3,
  badSignaturesMs: 15 * MINUTE_MS,
  /** A grant and an action on more than this share of the mesh, within `grantMs` of each other, raise an alarm. */
  wideShare: 0.5,
  grantMs: MINUTE_MS,
  /** Allowed actions per minute: this multiple of the 30-day baseline, clamped to `rateFloor`…`rateMost`. */
  rateFactor: 10,
  rateFloor: 20,
  rateMost: 600,
  /** Actions of one command that count as one toward the rate. A higher value could hide a burst. */
  orderedActs: 10,
  removedShare: 0.25,
  /**
   * Fewest removed targets for an alarm. Isolating everything at once is an emergency stop; small meshes have few
   * sectors.
   */
  removedPlaces: 3,
  /** Share that must be removed besides the largest target. Less than that is normal alongside one emergency stop. */
  removedBesides: 0.125,
  removedMs: 10 * MINUTE_MS,
  kills: 20,
  killsMs: 10 * MINUTE_MS,
  revocations: 8,
  revocationsMs: 10 * MINUTE_MS,
  safeguards: 12,
  safeguardsMs: 5 * MINUTE_MS,
  decisions: 40,
  decisionsMs: 10 * MINUTE_MS,
  reads: 300,
  readsMs: 10 * MINUTE_MS,
} as const;
/**
 * Rules that only report when the operator is local, since a local operator has all rights and may script commands in
 * loops. Freezing the whole mesh would do more harm than any of these actions.
 */
const REPORTED_LOCALLY: ReadonlySet<OperatorRule> = new Set([
  "grant",
  "rate",
  "reads",
  "kills",
  "removal",
  "safeguards",
  "decisions",
]);
/** Kinds that count towards the rate. */
const COUNTED: ReadonlySet<ActKind> = new Set<ActKind>([
  "operate",
  "remove",
  "restore",
  "kill",
  "unguard",
  "grant",
  "revoke",
  "decide",
]);
/** Kinds that cannot be undone. */
const DESTRUCTIVE: ReadonlySet<ActKind> = new Set<ActKind>(["remove", "kill", "revoke", "grant"]);
/** Most operators tracked. Beyond this, the least recently active is dropped. */
const MAX_OPERATORS = 64;
/** Weight of disabling a safeguard for the first time. Each repeat weighs 1. */
const FIRST_UNGUARDED = 0.25;
/** An alarm is near if at most this many actions are left. */
const NEAR_ACTS = 5;

/** One operator's recent activity, across all origins. */
class Known {
  enrolment: Enrolment = {};
  readonly baseline: ActBaseline;
  readonly sessions = new ActWindow(SESSION_MS);
  readonly badSignatures = new ActWindow(LIMITS.badSignaturesMs);
  readonly acts = new ActWindow(MINUTE_MS);
  readonly orders = new ActWindow(MINUTE_MS);
  readonly grants = new ActWindow(LIMITS.grantMs);
  readonly wide = new ActWindow(LIMITS.grantMs);
  readonly removed = new ActWindow(LIMITS.removedMs);
  readonly kills = new ActWindow(LIMITS.killsMs);
  readonly revocations = new ActWindow(LIMITS.revocationsMs);
  readonly unguarded = new ActWindow(LIMITS.safeguardsMs);
  readonly decisions = new ActWindow(LIMITS.decisionsMs);
  readonly reads = new ActWindow(LIMITS.readsMs);

  constructor(usual?: KeptBaseline) {
    this.baseline = new ActBaseline(usual);
  }

  /** The same activity, to try actions on. */
  copy(): Known {
    const copy = new Known(this.baseline.kept);
    for (const [name, field] of Object.entries(copy))
      if (field instanceof ActWindow) field.copyFrom(Reflect.get(this, name) as ActWindow);
    return copy;
  }

  clearActivity(): void {
    for (const field of Object.values(this)) if (field instanceof ActWindow) field.clear();
  }
}

/** Checks all operators against the rules. Reads no clock, and uses bounded memory for any input. */
export class OperatorWatch {
  readonly #operators = new Map<string, Known>();
  /** Provides unique window keys for events that must each be counted. */
  #serial = 0;

  /** Resumes from baselines saved from {@link usual}. */
  constructor(usual: readonly (readonly [name: string, usual: KeptBaseline])[] = []) {
    for (const [name, kept] of usual.slice(-MAX_OPERATORS))
      this.#operators.set(String(name), new Known(kept));
  }

  /** Each operator's baseline, by name. */
  get usual(): readonly (readonly [name: string, usual: KeptBaseline])[] {
    return [...this.#operators].map(([name, { baseline }]) => [name, baseline.kept]);
  }

  /** Sets an operator's expected behavior, replacing any earlier enrolment. */
  enrol(name: string, enrolment: Enrolment): void {
    const [from, to] = enrolment.hours ?? [0, 24];
    if (!(from >= 0 && from < 24 && to > 0 && to <= 24))
      throw new RangeError(`hours: expected two hours from 0 to 24, got ${from} and ${to}`);
    this.#known(name).enrolment = enrolment;
  }

  /** Clears an operator's recent activity after a person has reviewed it. The baseline is kept. */
  clearActivity(name: string): void {
    this.#operators.get(name)?.clearActivity();
  }

  /** Checks an action against the rules before it runs. */
  act(act: OperatorAct, nowMs: number): OperatorAlarm | undefined {
    const known = this.#known(act.who.name);
    if (act.kind === "brake") return undefined;
    const broken =
      this.#origin(known, act.who) ??
      this.#hours(known, act, nowMs) ??
      this.#count(known, act, nowMs);
    return broken && alarmOf(broken.rule, broken.why, act.who);
  }

  /**
   * Tries an action, and a few more like it, on a copy of the operator's activity. It covers only the limits on counts:
   * a thief must not learn an operator's usual origins and hours.
   */
  nearAlarm(act: OperatorAct, nowMs: number): NearAlarm | undefined {
    const known = this.#operators.get(act.who.name)?.copy() ?? new Known();
    for (let left = 0; left <= NEAR_ACTS; left++) {
      // The share of a further removal is unknown, so that one is only repeated.
      const isOther = left > 0 && act.kind !== "remove";
      const tried = isOther ? { ...act, target: `${act.target} ${left}` } : act;
      const broken = [this.#rate(known, tried, nowMs), this.#kind(known, tried, nowMs)].find(
        (each) => each !== undefined && alarmOf(each.rule, each.why, act.who).freezes,
      );
      if (broken !== undefined) return { ...broken, left };
    }
    return undefined;
  }

  /** Checks an authentication event against the rules. */
  sign({ who, sign }: OperatorSign, nowMs: number): OperatorAlarm | undefined {
    const known = this.#known(who.name);
    if (sign === "logout") {
      known.sessions.drop(who.origin);
      return undefined;
    }
    if (sign === "replaced" || sign === "login") {
      known.sessions.put(who.origin, 1, nowMs);
      // Keep counting the replaced session: it may be the owner's, and the later login an attacker's.
      if (sign === "replaced") return undefined;
      const broken = this.#origin(known, who) ?? this.#sessions(known, nowMs);
      return broken && alarmOf(broken.rule, broken.why, who);
    }
    known.badSignatures.put(`${this.#serial++}`, 1, nowMs);
    const bad = known.badSignatures.count(nowMs);
    if (bad < LIMITS.badSignatures) return undefined;
    return alarmOf("signatures", `${bad} signatures in a session failed verification`, who);
  }

  #known(name: string): Known {
    const known = this.#operators.get(name) ?? new Known();
    setNewest(this.#operators, name, known, MAX_OPERATORS);
    return known;
  }

  #origin({ enrolment: { origins } }: Known, operator: Operator): Broken | undefined {
    if (origins === undefined || operator.local || origins.includes(operator.origin))
      return undefined;
    return {
      rule: "origin",
      why: `${operator.origin} is not a known origin for ${operator.name}`,
    };
  }

  #sessions({ sessions }: Known, nowMs: number): Broken | undefined {
    const open = sessions.count(nowMs);
    if (open < 2) return undefined;
    return { rule: "sessions", why: `${open} sessions of one credential, from different origins` };
  }

  #hours({ enrolment: { hours } }: Known, act: OperatorAct, nowMs: number): Broken | undefined {
    if (hours === undefined || !DESTRUCTIVE.has(act.kind)) return undefined;
    const [from, to] = hours;
    const hour = (nowMs % DAY_MS) / (60 * MINUTE_MS);
    const isWithin = from < to ? hour >= from && hour < to : hour >= from || hour < to;
    if (isWithin) return undefined;
    return { rule: "hours", why: `${act.command}, outside of the hours from ${from} to ${to} UTC` };
  }

  /** Adds the action to the operator's recent activity and checks the limits. */
  #count(known: Known, act: OperatorAct, nowMs: number): Broken | undefined {
    if (act.kind === "look") return undefined;
    if (!act.who.local) this.#refreshSession(known, act.who, nowMs);
    const broken = [
      this.#grant(known, act, nowMs),
      this.#rate(known, act, nowMs),
      this.#kind(known, act, nowMs),
    ].filter((each) => each !== undefined);
    // A report-only alarm must not hide one that freezes the mesh.
    return broken.find(({ rule }) => !(act.who.local && REPORTED_LOCALLY.has(rule))) ?? broken[0];
  }

  /** An action keeps its session alive, but does not create a session that had no login. */
  #refreshSession({ sessions }: Known, { origin }: Operator, nowMs: number): void {
    if (sessions.weightOf(origin, nowMs) > 0) sessions.put(origin, 1, nowMs);
  }

  #grant(known: Known, act: OperatorAct, nowMs: number): Broken | undefined {
    if (act.kind === "grant") known.grants.put(act.target, act.share, nowMs);
    else if (act.share > LIMITS.wideShare && this.#usesRights(known, act, nowMs))
      known.wide.put(act.command, 1, nowMs);
    if (known.grants.count(nowMs) === 0 || known.wide.count(nowMs) === 0) return undefined;
    const why = `a grant, and an action on more than half of the mesh within ${LIMITS.grantMs / 1000} s`;
    return { rule: "grant", why: `${why}: ${act.command}` };
  }

  /** Work can use only rights already granted to agents. Administration can also use a newly granted login. */
  #usesRights({ grants }: Known, { kind }: OperatorAct, nowMs: number): boolean {
    return kind === "work" ? grants.sum(nowMs) > 0 : kind !== "read";
  }

  #rate(known: Known, act: OperatorAct, nowMs: number): Broken | undefined {
    if (!COUNTED.has(act.kind) || this.#isCounted(known, act, nowMs)) return undefined;
    const usual = known.baseline.actionsPerMinute(nowMs);
    const most = Math.min(LIMITS.rateMost, Math.max(LIMITS.rateFloor, LIMITS.rateFactor * usual));
    known.acts.put(`${this.#serial++}`, 1, nowMs);
    const acts = known.acts.count(nowMs);
    // An excessive rate must not raise the baseline.
    if (acts <= most) return void known.baseline.note(nowMs);
    return { rule: "rate", why: `${acts} actions within a minute, usually ${usual.toFixed(1)}` };
  }

  /** Whether this action is already counted through another action of the same command. */
  #isCounted({ orders }: Known, { order }: OperatorAct, nowMs: number): boolean {
    if (order === undefined) return false;
    const before = orders.weightOf(order, nowMs);
    orders.put(order, before + 1, nowMs);
    return before % LIMITS.orderedActs !== 0;
  }

  #kind(known: Known, act: OperatorAct, nowMs: number): Broken | undefined {
    const { target, share, weight = 1 } = act;
    switch (act.kind) {
      case "remove": {
        // A second removal of a target may affect no agents, but the target is still out of service.
        const out = Math.max(share, known.removed.weightOf(target, nowMs));
        known.removed.put(target, out, nowMs);
        const weights = known.removed.weights(nowMs);
        const places = weights.length;
        const removed = known.removed.sum(nowMs);
        if (removed <= LIMITS.removedShare || places < LIMITS.removedPlaces) return undefined;
        if (removed - Math.max(...weights) <= LIMITS.removedBesides) return undefined;
        const percent = Math.round(Math.min(1, removed) * 100);
        return {
          rule: "removal",
          why: `${percent} % of the mesh taken out of service by ${places} actions`,
        };
      }
      case "restore":
        for (const back of [target, ...(act.alsoBack ?? [])]) known.removed.drop(back);
        return undefined;
      case "kill":
        known.kills.put(`${this.#serial++}`, 1, nowMs);
        return over("kills", known.kills.count(nowMs), "kills");
      case "revoke":
        known.revocations.put(target, share > LIMITS.wideShare ? LIMITS.revocations + 1 : 1, nowMs);
        return over("revocations", known.revocations.sum(nowMs), "keys revoked");
      case "unguard": {
        // An operator who undoes their own removal leaves every safeguard as it was.
        if (act.takesBack === true && known.removed.has(target, nowMs)) {
          known.removed.drop(target);
          return undefined;
        }
        const before = known.unguarded.weightOf(target, nowMs);
        const first = before === 0 && weight === 1 ? FIRST_UNGUARDED : weight;
        known.unguarded.put(target, before + first, nowMs);
        // The target is back in service, so it no longer counts as removed.
        known.removed.drop(target);
        return over("safeguards", known.unguarded.sum(nowMs), "safeguards undone");
      }
      case "decide":
        known.decisions.put(`${this.#serial++}`, 1, nowMs);
        return over("decisions", known.decisions.count(nowMs), "decisions");
      case "read":
        known.reads.put(target, 1, nowMs);
        return over("reads", known.reads.count(nowMs), "agents read");
      default:
        return undefined;
    }
  }
}

type Broken = Omit<OperatorAlarm, "freezes">;

/** Checks a rule whose limit has the same name. */
function over(
  rule: OperatorRule & keyof typeof LIMITS,
  got: number,
  what: string,
): Broken | undefined {
  const most = LIMITS[rule];
  if (got <= most) return undefined;
  return { rule, why: `${Math.ceil(got)} ${what}, above the usual maximum of ${most}` };
}

function alarmOf(rule: OperatorRule, why: string, operator: Operator): OperatorAlarm {
  return { rule, why, freezes: !(operator.local && REPORTED_LOCALLY.has(rule)) };
}
