// Draws a random program for members. It has more keys than places, so both are reused often.
import { SeededRandom } from "../../../testing/simulator/random.ts";
import { FAULTS_OF_ONE_NODE } from "../fixed-programs/processes.ts";
import {
  type Action,
  CLERKS,
  DEPOT_ROLES,
  type Init,
  type MemberProgram,
  type Message,
  type Step,
  type Target,
} from "./program.ts";

const ROUNDS = 3;
const MAX_DEPTH = 2;
const KEYS = ["a", "a", "b"];
/** A turn that sleeps this long outlasts the time that `remove` gives it, ms. */
const HANG_MS = 5300;
/** Workers die more often than in the other programs, because a removal is only a few cycles long. */
const FAULTS = [...FAULTS_OF_ONE_NODE, "worker"];

export function drawMemberProgram(seed: number): MemberProgram {
  const chance = new SeededRandom(seed, "members");
  const times = (count, make) => Array.from({ length: count }, make);
  const places = () => chance.pick([1, 1, 2]);
  const actions: Action[] = [];
  const program: MemberProgram = {
    seed,
    workers: chance.pick([1, 2, 2]),
    checkpointMs: chance.pick([10, 100, 1000, 1000]),
    hasSlowDisk: chance.happens(0.5),
    hasSmallMailboxes: chance.happens(0.4),
    max: { site: chance.pick([1, 2]), sensor: places(), meter: places(), gauge: places() },
    actions,
  };
  /** The group and roles whose members come and go. */
  const kinds = chance.pick([["site", "sensor", "sensor"], ["sensor"], ["meter"], DEPOT_ROLES]);
  const anySite = () => (kinds.includes("site") ? `site-${chance.pick(KEYS)}` : "site-a");
  const anyName = (kind) => `${kind}-${chance.pick(KEYS)}`;
  /** By group or role: the name that has last taken a freed place. It is probably a member. */
  const latest = Object.fromEntries(kinds.map((kind) => [kind, anyName(kind)]));
  const anyMember = (kind = chance.pick(kinds)) =>
    chance.happens(0.75) ? latest[kind] : anyName(kind);
  const agentOf = (member) => (member.startsWith("site") ? `${member}/hub` : member);
  const anyClerk = (): Target => ({ by: "name", name: chance.pick(CLERKS) });

  function targetOf(member = anyMember()): Target {
    const name = agentOf(member);
    if (chance.happens(0.5)) return { by: "name", name };
    return { by: "ref", name, back: chance.pick([0, 0, 0, 1]) };
  }

  function bare(given: Partial<Message>): Message {
    const { via = "tell" } = given;
    return {
      ...{ via, priority: 1, early: [], last: [], changes: chance.happens(0.7) },
      ...{ isNumber: chance.happens(0.3), durable: via === "tell" && chance.happens(0.3) },
      ...given,
    };
  }

  function message(depth: number, given: Partial<Message>): Message {
    const to = chance.happens(0.25) ? anyClerk() : targetOf();
    const drawn = bare({ to, priority: chance.pick([1, 1, 1, 1, 1, 0, 2]), ...given });
    const shape = chance.pick(["plain", "plain", "plain", "awaits", "awaits", "later"]);
    if (shape !== "plain") {
      drawn.sleepMs = chance.pick([1, 10, 40, 300]);
      drawn.isLater = shape === "later";
      if (depth < MAX_DEPTH && chance.happens(0.5))
        drawn.early = [send(message(depth + 1, { via: chance.pick(["tell", "ask"]) }))];
    }
    drawn.last = steps(depth);
    drawn.throwsOnce = !drawn.isLater && chance.happens(0.08);
    return drawn;
  }

  const send = (message: Message) => ({ do: "send", message }) as const;

  function steps(depth: number): Step[] {
    if (depth >= MAX_DEPTH) return [];
    return times(chance.pick([0, 1, 1, 2]), () => {
      const what = chance.pick(["tell", "tell", "reply", "watch", "timer", "idle"]);
      if (what === "watch") return { do: "watch", target: targetOf() };
      if (what === "tell") return send(message(depth + 1, {}));
      if (what === "reply") return send(message(depth + 1, { to: { by: "sender" } }));
      const delayMs = chance.pick([1, 30, 400]);
      return send(message(depth + 1, { via: what, to: { by: "self" }, delayMs }));
    });
  }

  function add(member: string, init: Init = drawInit()): void {
    const [kind, key] = member.split("-");
    const part = { site: "site", sensor: `${anySite()}/sensor` }[kind] ?? `depot/${kind}`;
    actions.push({ do: "add", part, key, init });
  }

  function drawInit(): Init {
    const toSelf = chance.happens(0.2) ? [send(bare({ to: { by: "self" } }))] : [];
    return {
      steps: [...toSelf, ...(chance.happens(0.3) ? steps(1) : [])],
      sleepMs: chance.pick([undefined, undefined, undefined, 5, 60, 1500]),
      throws: chance.happens(0.12),
      ticks: chance.happens(0.15),
    };
  }

  function remove(member: string): void {
    const isFull = member.startsWith("sensor") && chance.happens(0.3);
    actions.push({ do: "remove", name: isFull ? `${anySite()}/${member}` : member });
  }

  const pass = (choices = [0, 0, 1, 3, 20, 80]) =>
    actions.push({ do: "pass", ms: chance.pick(choices) });

  function replace(member: string): void {
    remove(member);
    if (chance.happens(0.3)) pass();
    const [kind] = member.split("-");
    const next = chance.happens(0.4) ? member : anyName(kind);
    if (member === latest[kind]) latest[kind] = next;
    add(next);
  }

  const fromApp = (given = {}) =>
    actions.push(send(message(0, { via: chance.pick(["tell", "tell", "ask"]), ...given })));

  /** Each leaves something under way for a member, which is then replaced. */
  const beforeHandover: Record<string, (member: string) => void> = {
    traffic(member) {
      for (let i = chance.below(4); i >= 0; i--) fromApp({ to: targetOf(member) });
    },
    /** More than a small mailbox holds, behind a turn that continues after the removal. */
    backlog(member) {
      const late = [send(bare({ to: { by: "self" } })), ...steps(1)];
      const sleep = { sleepMs: chance.pick([300, HANG_MS]), sleepsOutside: chance.happens(0.5) };
      const tell = () => send(bare({ to: targetOf(member) }));
      const isLater = chance.happens(0.3);
      actions.push(send(bare({ to: targetOf(member), ...sleep, isLater, last: late })));
      actions.push(send(bare({ to: anyClerk(), last: times(10, tell) })));
      actions.push(...times(chance.pick([1, 10]), tell));
    },
    /** A clerk answers the member late. */
    reply(member) {
      const last = [send(bare({ to: { by: "sender" } }))];
      const request = bare({ to: anyClerk(), sleepMs: chance.pick([100, 600]), last });
      actions.push(send(bare({ to: targetOf(member), last: [send(request)] })));
    },
    watches(member) {
      const watch = (to, target) => send(bare({ to, last: [{ do: "watch", target }] }));
      actions.push(watch(anyClerk(), targetOf(member)), watch(targetOf(member), targetOf()));
    },
    cascade(member) {
      const select = chance.pick(["all", "all", "clerk", agentOf(member)]);
      const aheadMs = chance.pick([undefined, 500]);
      const act = times(2, () => send(bare({ to: targetOf(member), durable: false })));
      actions.push({ do: "cascade", select, inMs: chance.pick([300, 550]), aheadMs, act });
      pass([0, 80, 80]);
    },
    letter(member) {
      actions.push(send(bare({ to: targetOf(member), throwsOnce: true })));
    },
  };

  function round(): void {
    // Few kinds in a round, because a crash excuses losses that a worker's death or a stop does not.
    const faults = times(chance.pick([0, 1, 1, 1, 2]), () => chance.pick(FAULTS));
    function mayFail(odds: number): void {
      if (faults.length === 0 || !chance.happens(odds)) return;
      const agent = chance.happens(0.7) ? agentOf(anyMember()) : chance.pick(CLERKS);
      const afterEntries = chance.pick([0, 1 + chance.below(8)]);
      actions.push({ do: "fault", kind: chance.pick(faults), agent, afterEntries });
    }
    if (kinds.includes("sensor")) add("site-a", { steps: [] });
    if (kinds.includes("site")) add("site-b");
    for (const kind of new Set(kinds)) add(latest[kind]);
    // The same key, probably in another site.
    if (kinds.includes("site"))
      actions.push({
        do: "add",
        part: "site-b/sensor",
        key: latest.sensor.at(-1),
        init: drawInit(),
      });
    pass([0, 100, 100]);
    for (let burst = 3 + chance.below(3); burst > 0; burst--) {
      const member = anyMember();
      for (let i = chance.below(3); i > 0; i--) fromApp();
      for (let i = chance.pick([1, 1, 2]); i > 0; i--)
        chance.pick(Object.values(beforeHandover))(member);
      pass();
      mayFail(0.15);
      chance.pick([replace, replace, replace, replace, remove, add])(member);
      if (chance.happens(0.4)) beforeHandover.traffic(member);
      pass();
      mayFail(0.4);
      pass([0, 20, 100, 700]);
      if (chance.happens(0.25)) actions.push({ do: "replay" });
    }
    actions.push({ do: "rest" });
  }

  times(ROUNDS, round);
  return program;
}
