/**
 * Whether those who operate a mesh are who they say they are (spec 9.2 orchestrator_compromise): each act and each sign
 * of a login is held against rules, and the first that one breaks is the alarm. What an alarm is answered with is
 * decided elsewhere.
 *
 * Work is not operating: a program that gives a mesh ten thousand tasks a second does what a mesh is for. So tasks,
 * messages and looks count for no rule but for what they touch with keys or leave given just before. What counts is
 * done to the mesh: taking agents out of service, undoing safeguards, keys, decisions, and reading what agents hold.
 */

import { ActBaseline, type KeptBaseline } from "./act-baseline.ts";
import { ActWindow } from "./act-window.ts";

/** Who acts, and from where. */
export interface Operator {
  /** Name of the person or of the credential. */
  readonly name: string;
  /** Where they are, as their face names it: `local`, `http 10.0.0.7`, a client certificate's fingerprint. */
  readonly origin: string;
  /** True for whoever can reach the control socket or the terminal: the owner of the process, without credential. */
  readonly local: boolean;
}

/** What an act is, as far as the rules care. */
export type ActKind =
  /** Reads figures. */
  | "look"
  /** Reads what agents hold: states, messages, evidence. */
  | "read"
  /** Gives the mesh something to do. */
  | "work"
  /** Changes the mesh in a way that none of the others is. */
  | "operate"
  /** Takes agents out of service until somebody puts them back. */
  | "remove"
  /** Puts back what was taken out. */
  | "restore"
  /** Ends something that its supervisor begins anew. */
  | "kill"
  /** Undoes what protects the mesh. */
  | "unguard"
  /** Gives keys or capabilities. */
  | "grant"
  /** Takes them away. */
  | "revoke"
  /** Decides a conflict, or throws data away. */
  | "decide"
  /** Stops the whole mesh, which is always allowed. */
  | "brake";

/** One act of an operator, before it is done. */
export interface OperatorAct {
  readonly who: Operator;
  readonly kind: ActKind;
  /** For people: the command as it would be typed. */
  readonly command: string;
  /** What it is done to: an address, an id. */
  readonly target: string;
  /** Share of the agents of the mesh that it touches, 0 to 1; of a grant, to whom it gives something. */
  readonly share: number;
  /** How much it undoes of what protects the mesh, from 1; of `unguard` only. Default 1. */
  readonly weight?: number;
  /** Other targets that it puts back too; of `restore` only. */
  readonly alsoBack?: readonly string[];
  /** Acts that one word of the operator ordered have the same; up to ten of them are one towards the rate. */
  readonly order?: string;
  /** Whether it only puts back what was before a change, by `undo`. */
  readonly takesBack?: boolean;
}

/** What whoever checks credentials has seen. */
export interface OperatorSign {
  readonly who: Operator;
  readonly sign: /** A valid credential opened a session. */
    | "login"
    | "logout"
    /** A session was alive until now, when a later login of the same credential ended it; that login is told next. */
    | "replaced"
    /** A signature of a command, or a second factor within a session, did not hold. A failed login is none. */
    | "bad-signature";
}

/** What an operator is known for; what is not given is not held against them. */
export interface Enrolment {
  /** Origins that they come from. */
  readonly origins?: readonly string[];
  /** Hours of the day, UTC, within which they do what cannot be taken back: from the first to before the second. */
  readonly hours?: readonly [from: number, to: number];
}

/** The rules by name, in the order in which they are looked at. */
export const OPERATOR_RULES = [
  "origin",
  "signatures",
  "sessions",
  "hours",
  "grant",
  "rate",
  "removal",
  "kills",
  "revocations",
  "safeguards",
  "decisions",
  "reads",
] as const;
export type OperatorRule = (typeof OPERATOR_RULES)[number];

/** A rule that was broken. */
export interface OperatorAlarm {
  readonly rule: OperatorRule;
  /** In words, with the figures. */
  readonly why: string;
  /** Whether the mesh is to be frozen; else it is only told. */
  readonly freezes: boolean;
}

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

type LimitName =
  | "badSignatures"
  | "badSignaturesMs"
  | "sessionMs"
  | "wideShare"
  | "grantMs"
  | "rateFactor"
  | "rateFloor"
  | "rateMost"
  | "orderedActs"
  | "removedShare"
  | "removedPlaces"
  | "removedBesides"
  | "removedMs"
  | "kills"
  | "killsMs"
  | "revocations"
  | "revocationsMs"
  | "unguarded"
  | "unguardedMs"
  | "decisions"
  | "decisionsMs"
  | "reads"
  | "readsMs";

/** Figures of the rules: what is more than this within the window breaks them. Counts, shares, ms. */
export const OPERATOR_LIMITS: Readonly<Record<LimitName, number>> = Object.freeze({
  badSignatures: 3,
  badSignaturesMs: 15 * MINUTE_MS,
  /** A session without a sign of life for longer is over, whether or not anybody said so. */
  sessionMs: 15 * MINUTE_MS,
  /** A grant and an act that touches more than this share are one story within that time. */
  wideShare: 0.5,
  grantMs: MINUTE_MS,
  /** Acts a minute: so many times the baseline of 30 days, but never fewer than the floor. */
  rateFactor: 10,
  rateFloor: 20,
  rateMost: 600,
  /** Acts of one order that count as one towards the rate: more than a person is offered at once would hide a storm. */
  orderedActs: 10,
  removedShare: 0.25,
  /** So many places at least: one order to isolate all of a mesh is a brake, and a small mesh has few sectors. */
  removedPlaces: 3,
  /** And so much besides the widest of them: less is what one brake is accompanied by. */
  removedBesides: 0.125,
  removedMs: 10 * MINUTE_MS,
  kills: 20,
  killsMs: 10 * MINUTE_MS,
  revocations: 8,
  revocationsMs: 10 * MINUTE_MS,
  unguarded: 12,
  unguardedMs: 5 * MINUTE_MS,
  decisions: 40,
  decisionsMs: 10 * MINUTE_MS,
  reads: 300,
  readsMs: 10 * MINUTE_MS,
});

const LIMITS = OPERATOR_LIMITS;
/**
 * Only reported for a local operator, who has all rights and works by loops over commands. Freezing the whole mesh would
 * do more harm than any of these acts.
 */
const TOLD_LOCALLY: ReadonlySet<OperatorRule> = new Set([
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
/** Kinds that cannot be taken back. */
const DESTRUCTIVE: ReadonlySet<ActKind> = new Set<ActKind>(["remove", "kill", "revoke", "grant"]);
/** Operators that are followed; whoever has been quiet for longest is forgotten. */
const MOST_OPERATORS = 64;
/** A safeguard that is undone for the first time counts for so much, and each time more for 1. */
const FIRST_UNGUARDED = 0.25;

/** What is known of one operator, from wherever they act. */
class Known {
  enrolment: Enrolment = {};
  readonly baseline: ActBaseline;
  readonly sessions = new ActWindow(LIMITS.sessionMs);
  readonly badSignatures = new ActWindow(LIMITS.badSignaturesMs);
  readonly acts = new ActWindow(MINUTE_MS);
  readonly orders = new ActWindow(MINUTE_MS);
  readonly grants = new ActWindow(LIMITS.grantMs);
  readonly wide = new ActWindow(LIMITS.grantMs);
  readonly removed = new ActWindow(LIMITS.removedMs);
  readonly kills = new ActWindow(LIMITS.killsMs);
  readonly revocations = new ActWindow(LIMITS.revocationsMs);
  readonly unguarded = new ActWindow(LIMITS.unguardedMs);
  readonly decisions = new ActWindow(LIMITS.decisionsMs);
  readonly reads = new ActWindow(LIMITS.readsMs);

  constructor(usual?: KeptBaseline) {
    this.baseline = new ActBaseline(usual);
  }

  forgive(): void {
    for (const window of [
      this.sessions,
      this.badSignatures,
      this.acts,
      this.orders,
      this.grants,
      this.wide,
      this.removed,
      this.kills,
      this.revocations,
      this.unguarded,
      this.decisions,
      this.reads,
    ])
      window.clear();
  }
}

/** Follows all operators; reads no clock. Its memory is bounded whatever they do. */
export class OperatorWatch {
  readonly #operators = new Map<string, Known>();
  /** Numbers what must not be taken for a repetition. */
  #serial = 0;

  /** Goes on from what {@link usual} gave once. */
  constructor(usual: readonly (readonly [name: string, usual: KeptBaseline])[] = []) {
    for (const [name, kept] of usual.slice(-MOST_OPERATORS))
      this.#operators.set(String(name), new Known(kept));
  }

  /** What is usual for each operator, by name. */
  get usual(): readonly (readonly [name: string, usual: KeptBaseline])[] {
    return [...this.#operators].map(([name, { baseline }]) => [name, baseline.kept]);
  }

  /** Says what an operator is known for; replaces what was said before. */
  enrol(name: string, enrolment: Enrolment): void {
    const [from, to] = enrolment.hours ?? [0, 24];
    if (!(from >= 0 && from < 24 && to > 0 && to <= 24))
      throw new RangeError(`hours: expected two hours from 0 to 24, got ${from} and ${to}`);
    this.#known(name).enrolment = enrolment;
  }

  /** Forgets what an operator did lately: a person has looked at it. What is usual for them stays known. */
  forgive(name: string): void {
    this.#operators.get(name)?.forgive();
  }

  /** Holds an act against the rules, before it is done. */
  act(act: OperatorAct, nowMs: number): OperatorAlarm | undefined {
    const known = this.#known(act.who.name);
    if (act.kind === "brake") return undefined;
    const broken =
      this.#origin(known, act.who) ??
      this.#hours(known, act, nowMs) ??
      this.#count(known, act, nowMs);
    return broken && alarmOf(broken.rule, broken.why, act.who);
  }

  /** Holds a sign of whoever checks credentials against the rules. */
  sign({ who, sign }: OperatorSign, nowMs: number): OperatorAlarm | undefined {
    const known = this.#known(who.name);
    if (sign === "logout") {
      known.sessions.drop(who.origin);
      return undefined;
    }
    if (sign === "replaced") {
      // As if it went on: the owner's, when the later login is a thief's.
      known.sessions.put(who.origin, 1, nowMs);
      return undefined;
    }
    if (sign === "login") {
      known.sessions.put(who.origin, 1, nowMs);
      const broken = this.#origin(known, who) ?? this.#sessions(known, nowMs);
      return broken && alarmOf(broken.rule, broken.why, who);
    }
    known.badSignatures.put(`${this.#serial++}`, 1, nowMs);
    const bad = known.badSignatures.count(nowMs);
    if (bad < LIMITS.badSignatures) return undefined;
    return alarmOf("signatures", `${bad} signatures in a session did not hold`, who);
  }

  #known(name: string): Known {
    const known = this.#operators.get(name) ?? new Known();
    this.#operators.delete(name);
    this.#operators.set(name, known);
    if (this.#operators.size > MOST_OPERATORS)
      this.#operators.delete(this.#operators.keys().next().value as string);
    return known;
  }

  #origin({ enrolment: { origins } }: Known, who: Operator): Broken | undefined {
    if (origins === undefined || who.local || origins.includes(who.origin)) return undefined;
    return {
      rule: "origin",
      why: `${who.origin} is none of the places that ${who.name} acts from`,
    };
  }

  #sessions({ sessions }: Known, nowMs: number): Broken | undefined {
    const open = sessions.count(nowMs);
    if (open < 2) return undefined;
    return { rule: "sessions", why: `${open} sessions of one credential, from different places` };
  }

  #hours({ enrolment: { hours } }: Known, act: OperatorAct, nowMs: number): Broken | undefined {
    if (hours === undefined || !DESTRUCTIVE.has(act.kind)) return undefined;
    const [from, to] = hours;
    const hour = (nowMs % DAY_MS) / (60 * MINUTE_MS);
    const isWithin = from < to ? hour >= from && hour < to : hour >= from || hour < to;
    if (isWithin) return undefined;
    return { rule: "hours", why: `${act.command}, outside of the hours from ${from} to ${to} UTC` };
  }

  /** Adds the act to what was done lately, and looks whether that is too much. */
  #count(known: Known, act: OperatorAct, nowMs: number): Broken | undefined {
    if (act.kind === "look") return undefined;
    if (!act.who.local) this.#refreshSession(known, act.who, nowMs);
    const broken = [
      this.#grant(known, act, nowMs),
      this.#rate(known, act, nowMs),
      this.#kind(known, act, nowMs),
    ].filter((each) => each !== undefined);
    // What is only told must not hide what is not.
    return broken.find(({ rule }) => !(act.who.local && TOLD_LOCALLY.has(rule))) ?? broken[0];
  }

  /** A session that acts is alive; one that was never announced is none. */
  #refreshSession({ sessions }: Known, { origin }: Operator, nowMs: number): void {
    if (sessions.weightOf(origin, nowMs) > 0) sessions.put(origin, 1, nowMs);
  }

  #grant(known: Known, act: OperatorAct, nowMs: number): Broken | undefined {
    if (act.kind === "grant") known.grants.put(act.target, act.share, nowMs);
    else if (act.share > LIMITS.wideShare && this.#usesRights(known, act, nowMs))
      known.wide.put(act.command, 1, nowMs);
    if (known.grants.count(nowMs) === 0 || known.wide.count(nowMs) === 0) return undefined;
    const why = `a grant, and an act on more than half of the mesh within ${LIMITS.grantMs / 1000} s`;
    return { rule: "grant", why: `${why}: ${act.command}` };
  }

  /** Work uses what agents were given before it, and no login of somebody else; what changes the mesh may use both. */
  #usesRights({ grants }: Known, { kind }: OperatorAct, nowMs: number): boolean {
    return kind === "work" ? grants.sum(nowMs) > 0 : kind !== "read";
  }

  #rate(known: Known, act: OperatorAct, nowMs: number): Broken | undefined {
    if (!COUNTED.has(act.kind) || this.#isCounted(known, act, nowMs)) return undefined;
    const usual = known.baseline.aMinute(nowMs);
    const most = Math.min(LIMITS.rateMost, Math.max(LIMITS.rateFloor, LIMITS.rateFactor * usual));
    known.acts.put(`${this.#serial++}`, 1, nowMs);
    const acts = known.acts.count(nowMs);
    // What is too much must not become what is usual.
    if (acts <= most) known.baseline.note(nowMs);
    else return { rule: "rate", why: `${acts} acts within a minute, usually ${usual.toFixed(1)}` };
    return undefined;
  }

  /** Whether another act of the same order stands for this one. */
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
        // Who is taken out twice serves nobody the second time, and is out all the same.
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
          why: `${percent} % of the mesh out of service by ${places} acts`,
        };
      }
      case "restore":
        for (const back of [target, ...(act.alsoBack ?? [])]) known.removed.drop(back);
        return undefined;
      case "kill":
        known.kills.put(`${this.#serial++}`, 1, nowMs);
        return over("kills", known.kills.count(nowMs), LIMITS.kills, "kills");
      case "revoke":
        known.revocations.put(target, share > LIMITS.wideShare ? LIMITS.revocations + 1 : 1, nowMs);
        return over(
          "revocations",
          known.revocations.sum(nowMs),
          LIMITS.revocations,
          "keys revoked",
        );
      case "unguard": {
        // Whoever takes their own word back leaves every safeguard as it was.
        if (act.takesBack === true && known.removed.has(target, nowMs)) {
          known.removed.drop(target);
          return undefined;
        }
        const before = known.unguarded.weightOf(target, nowMs);
        const first = before === 0 && weight === 1 ? FIRST_UNGUARDED : weight;
        known.unguarded.put(target, before + first, nowMs);
        // What was taken out by this operator and is put back is no safeguard undone.
        known.removed.drop(target);
        return over(
          "safeguards",
          known.unguarded.sum(nowMs),
          LIMITS.unguarded,
          "safeguards undone",
        );
      }
      case "decide":
        known.decisions.put(`${this.#serial++}`, 1, nowMs);
        return over("decisions", known.decisions.count(nowMs), LIMITS.decisions, "decisions");
      case "read":
        known.reads.put(target, 1, nowMs);
        return over("reads", known.reads.count(nowMs), LIMITS.reads, "agents read");
      default:
        return undefined;
    }
  }
}

interface Broken {
  readonly rule: OperatorRule;
  readonly why: string;
}

function over(rule: OperatorRule, got: number, most: number, what: string): Broken | undefined {
  if (got <= most) return undefined;
  return { rule, why: `${Math.ceil(got)} ${what}, and more than ${most} are not usual` };
}

function alarmOf(rule: OperatorRule, why: string, who: Operator): OperatorAlarm {
  return { rule, why, freezes: !(who.local && TOLD_LOCALLY.has(rule)) };
}
