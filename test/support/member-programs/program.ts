// A program for members: calls of `add` and `remove` for few places and keys, among trees of messages and faults.

/** Fixed, stored agents, which outlast every member. */
export const CLERKS = ["office-1/clerk", "office-2/clerk"];
/** The roles with `max` in the declared cluster `depot`. A meter is durable, and a gauge stores nothing. */
export const DEPOT_ROLES = ["meter", "gauge"];

/** A ref is that of the latest member with the name, or of the one `back` members earlier. It may have been removed. */
export type Target =
  | { by: "name"; name: string }
  | { by: "ref"; name: string; back: number }
  | { by: "self" | "sender" };

export type Step = { do: "send"; message: Message } | { do: "watch"; target: Target };

export interface Message {
  to: Target;
  via: "tell" | "ask" | "timer" | "idle";
  priority: number;
  durable?: boolean;
  /** The delay of a timer, ms. */
  delayMs?: number;
  /** It travels as a number, for which the runtime has a separate path. */
  isNumber?: boolean;
  /** The steps before the turn waits. It awaits their asks. */
  early: Step[];
  sleepMs?: number;
  /** It sleeps without `ctx`, so its code continues after its member has left. */
  sleepsOutside?: boolean;
  /** The turn returns `later`, and the steps are its continuation. */
  isLater?: boolean;
  /** The steps after the last `await`. */
  last: Step[];
  changes?: boolean;
  /** Its first turn throws, so the replay of its dead letter succeeds. */
  throwsOnce?: boolean;
}

/** What the `init` of a member does. */
export interface Init {
  steps: Step[];
  sleepMs?: number;
  throws?: boolean;
  /** It starts a periodic timer. */
  ticks?: boolean;
}

/** What the app does next. A fault comes after `afterEntries` further entries of the history. */
export type Action =
  | { do: "add"; part: string; key: string; init: Init }
  | { do: "remove"; name: string }
  | { do: "send"; message: Message }
  /** `act` has the steps of each agent's act. */
  | { do: "cascade"; select: string; inMs: number; aheadMs?: number; act: Step[] }
  | { do: "pass"; ms: number }
  | { do: "fault"; kind: string; agent: string; afterEntries: number }
  | { do: "replay" | "rest" };

export interface MemberProgram {
  seed: number;
  workers: number;
  checkpointMs: number;
  hasSlowDisk: boolean;
  hasSmallMailboxes: boolean;
  /** The `max` of the group `site`, and of each role. */
  max: Record<"site" | "sensor" | "meter" | "gauge", number>;
  actions: Action[];
}

export function treeOf({ max }: MemberProgram): object {
  return {
    site: { max: max.site, agents: { hub: 1, sensor: { max: max.sensor } } },
    depot: { agents: { meter: { max: max.meter }, gauge: { max: max.gauge } } },
    office: { clusters: CLERKS.length, agents: { clerk: 1 } },
  };
}

/** `sensor-a` for `site-b/sensor-a`. A hub has the name of its site. */
export const ownNameOf = (name: string): string =>
  name
    .replace(/\/hub$/, "")
    .split("/")
    .at(-1);
/** `site-b` for `site-b/sensor-a`; undefined for a short name. */
export const clusterOf = (name: string): string | undefined =>
  name.includes("/") ? name.split("/")[0] : undefined;
export const isStored = (name: string): boolean => !name.includes("gauge");
