import * as fc from "fast-check";
import { beforeEach, describe, expect, test } from "vitest";
import type { ActKind, Operator, OperatorAct } from "../../api/services/trust-types.ts";
import { OperatorWatch, SESSION_MS } from "./operator-watch.ts";

const ADA: Operator = { name: "ada", origin: "http 10.0.0.7", local: false };
const OWNER: Operator = { name: "owner", origin: "local", local: true };
const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
const KINDS: readonly ActKind[] = [
  "look",
  "read",
  "work",
  "operate",
  "remove",
  "restore",
  "kill",
  "unguard",
  "grant",
  "revoke",
  "decide",
  "brake",
];
let watch: OperatorWatch;

function act(kind: ActKind, fields: Partial<OperatorAct> = {}): OperatorAct {
  return { who: ADA, kind, command: kind, target: "sector-1", share: 0.01, ...fields };
}

/** The rules broken by this many actions, with a pause between each. */
function rules(count: number, pauseMs: number, make: (nth: number) => OperatorAct): string[] {
  const broken: string[] = [];
  for (let nth = 0; nth < count; nth++) {
    const alarm = watch.act(make(nth), nth * pauseMs);
    if (alarm !== undefined) broken.push(alarm.rule);
  }
  return broken;
}

beforeEach(() => {
  watch = new OperatorWatch();
});

test.each([
  ["rate", "decide", 100, 20],
  ["decisions", "decide", 5_000, 40],
  ["safeguards", "unguard", 5_000, 48],
] as const)(
  "the alarm %s is announced five actions ahead, which counts nothing",
  (rule, kind, pauseMs, most) => {
    const announced: unknown[] = [];
    for (let nth = 0; nth <= most; nth++) {
      const next = act(kind, { target: `item-${nth}` });
      const near = watch.nearAlarm(next, nth * pauseMs);
      if (near !== undefined) announced.push([near.rule, near.left]);
      expect(watch.act(next, nth * pauseMs)?.rule).toBe(nth === most ? rule : undefined);
    }
    expect(announced).toEqual([5, 4, 3, 2, 1, 0].map((left) => [rule, left]));
  },
);

test("no alarm is announced that is only reported, or that would give away an operator's origins", () => {
  rules(40, 100, () => act("decide", { who: OWNER }));
  expect(watch.nearAlarm(act("decide", { who: OWNER }), 4_000)).toBeUndefined();
  watch.enrol(ADA.name, { origins: ["http 10.0.0.1"] });
  expect(watch.nearAlarm(act("decide"), 4_000)).toBeUndefined();
});

test("commands confirmed by one yes count as one action, however many offers are accepted", () => {
  const offers = rules(30, 100, (nth) => act("operate", { order: `yes ${Math.floor(nth / 10)}` }));
  expect(offers).toEqual([]);
  // Grouping under one confirmation does not hide a flood.
  expect(rules(300, 100, () => act("operate", { order: "all" }))).toContain("rate");
});

test("repeatedly undoing one's own changes does not count as removing safeguards; undoing another's does", () => {
  const agents = Array.from({ length: 10 }, (_, nth) => `agent-${nth}`);
  const rounds = (kinds: readonly ActKind[]): string[] =>
    rules(kinds.length * 40, 100, (nth) => {
      const round = Math.floor(nth / 10);
      const kind = kinds[round % kinds.length];
      const target = agents[nth % 10];
      return act(kind, { target, share: 0.001, order: `${round}`, takesBack: kind === "unguard" });
    });
  expect(rounds(["remove", "unguard"])).toEqual([]);
  watch = new OperatorWatch();
  expect(rounds(["unguard"])).toContain("safeguards");
});

describe("an operator's baseline", () => {
  /** Twenty actions a minute, for an hour a day. */
  const workFor = (days: number): void => {
    for (let day = 0; day < days; day++)
      for (let nth = 0; nth < 1200; nth++)
        watch.act(act("operate"), day * DAY_MS + (nth * 3_600_000) / 1200);
  };
  const storm = (by: OperatorWatch, count: number): (string | undefined)[] =>
    Array.from({ length: count }, (_, nth) => by.act(act("operate"), 9 * DAY_MS + nth)?.rule);

  test("is known after a restart from the saved baseline, and not otherwise", () => {
    workFor(5);
    const kept = JSON.parse(JSON.stringify(watch.usual));
    expect(storm(new OperatorWatch(kept), 150)).not.toContain("rate");
    expect(storm(new OperatorWatch(), 150)).toContain("rate");
    // Ten times the baseline is too much for any operator.
    expect(storm(new OperatorWatch(kept), 250)).toContain("rate");
  });

  test("is empty when the saved data is invalid", async () => {
    await fc.assert(
      fc.property(fc.jsonValue(), (junk) => {
        const again = new OperatorWatch([["ada", junk as never]]);
        expect(storm(again, 25).filter(Boolean)).toHaveLength(5);
      }),
    );
  });
});

describe("which actions count", () => {
  test("work and reads break no rule, however many there are", () => {
    for (const kind of ["look", "work"] as const)
      expect(rules(50_000, 1, () => act(kind, { share: 1 }))).toEqual([]);
  });

  test("stopping the mesh is always allowed", () => {
    watch.enrol("ada", { origins: ["nowhere"], hours: [6, 7] });
    expect(rules(100, 1, () => act("brake", { share: 1 }))).toEqual([]);
  });

  test("restored agents no longer count as out of service", () => {
    const broken = rules(400, 10_000, (nth) =>
      act(nth % 2 === 0 ? "remove" : "restore", { target: `sector-${nth >> 1}`, share: 0.1 }),
    );
    expect(broken).toEqual([]);
  });

  test("removing one or two parts of the mesh is allowed; a third is too much", () => {
    const out = (nth: number): OperatorAct =>
      act("remove", { target: `place-${nth}`, share: 0.12 });
    expect([0, 1, 2].map((nth) => watch.act(out(nth), nth * 1000)?.rule)).toEqual([
      undefined,
      undefined,
      "removal",
    ]);
  });

  test("one large removal and a few small ones are allowed; more is too much", () => {
    const shares = [0.25, 0.08, 0.02, 0.08];
    const broken = shares.map(
      (share, nth) => watch.act(act("remove", { target: `place-${nth}`, share }), nth)?.rule,
    );
    expect(broken).toEqual([undefined, undefined, undefined, "removal"]);
  });

  test("removing idle capacity counts for nothing, and does not cancel an earlier removal", () => {
    const out = (target: string, share: number): string | undefined =>
      watch.act(act("remove", { target, share }), 0)?.rule;
    for (const nth of [1, 2, 3, 4]) expect(out(`dead-${nth}`, 0)).toBeUndefined();
    expect([out("a", 0.2), out("b", 0.13), out("a", 0), out("c", 0.05)]).toEqual([
      undefined,
      undefined,
      undefined,
      "removal",
    ]);
  });

  test("mesh-wide work breaks the grant rule only after a key grant, not before one or after a login grant", () => {
    const broken = (...acts: readonly OperatorAct[]): (string | undefined)[] => {
      watch = new OperatorWatch();
      return acts.map((each, nth) => watch.act(each, nth)?.rule);
    };
    const work = act("work", { share: 1 });
    const keys = act("grant", { share: 1 });
    const login = act("grant", { share: 0 });
    expect(broken(keys, work)).toEqual([undefined, "grant"]);
    expect(broken(work, keys)).toEqual([undefined, undefined]);
    expect(broken(login, work, login)).toEqual([undefined, undefined, undefined]);
    expect(broken(login, act("operate", { share: 1 }))).toEqual([undefined, "grant"]);
  });

  test("closing each breaker once is cheap, but closing the same ones repeatedly is not", () => {
    expect(rules(48, 5000, (nth) => act("unguard", { target: `cluster-${nth}` }))).toEqual([]);
    watch.clearActivity("ada");
    expect(rules(18, 5000, (nth) => act("unguard", { target: `cluster-${nth % 3}` }))).toContain(
      "safeguards",
    );
  });

  test("the rate is compared with the last thirty days, so a habitually busy operator may do more", () => {
    const tenAMinute = (day: number): void => {
      for (let nth = 0; nth < 100; nth++) watch.act(act("operate"), day * DAY_MS + nth * 6000);
    };
    for (let day = 0; day < 30; day++) tenAMinute(day);
    const busy = (atMs: number): (string | undefined)[] =>
      Array.from({ length: 90 }, (_, nth) => watch.act(act("operate"), atMs + nth * 600)?.rule);
    expect(busy(31 * DAY_MS).filter(Boolean)).toEqual([]);
    // Two months later that baseline has decayed.
    expect(busy(95 * DAY_MS)).toContain("rate");
  });
});

describe("login signals", () => {
  test("failed logins do not count, so an unauthenticated client cannot freeze a mesh", () => {
    // No signal exists for them: an unauthenticated client leaves no record.
    expect(watch.sign({ who: ADA, sign: "logout" }, 0)).toBeUndefined();
  });

  test("a long-idle session has ended, and logins from one origin are one session", () => {
    expect(watch.sign({ who: ADA, sign: "login" }, 0)).toBeUndefined();
    expect(watch.sign({ who: ADA, sign: "login" }, 1000)).toBeUndefined();
    const elsewhere = { ...ADA, origin: "http 10.0.0.8" };
    const laterMs = SESSION_MS + 2000;
    expect(watch.sign({ who: elsewhere, sign: "login" }, laterMs)).toBeUndefined();
    expect(watch.sign({ who: ADA, sign: "login" }, laterMs + 1)?.rule).toBe("sessions");
  });

  test("a session replaced by a login from elsewhere counts as active, even if it had long been read-only", () => {
    const again = (who: Operator, atMs: number): string | undefined => {
      watch.sign({ who: ADA, sign: "replaced" }, atMs);
      return watch.sign({ who, sign: "login" }, atMs)?.rule;
    };
    watch.sign({ who: ADA, sign: "login" }, 0);
    const laterMs = SESSION_MS + 2000;
    expect(again(ADA, laterMs)).toBeUndefined();
    expect(again({ ...ADA, origin: "http 10.0.0.8" }, 2 * laterMs)).toBe("sessions");
  });

  test("three bad signatures count within 15 minutes, but not over a day", () => {
    const bad = (atMs: number): string | undefined =>
      watch.sign({ who: ADA, sign: "bad-signature" }, atMs)?.rule;
    expect([0, 8, 16, 24].map((minutes) => bad(minutes * MINUTE_MS))).toEqual(
      Array(4).fill(undefined),
    );
    expect(bad(24 * MINUTE_MS + 1)).toBe("signatures");
  });
});

test("working hours can span midnight, and invalid hours are rejected", () => {
  watch.enrol("ada", { hours: [22, 6] });
  const kill = (hour: number): string | undefined =>
    watch.act(act("kill"), hour * 60 * MINUTE_MS)?.rule;
  expect([23, 29, 31, 36].map(kill)).toEqual([undefined, undefined, "hours", "hours"]);
  expect(() => watch.enrol("ada", { hours: [6, 25] })).toThrow("hours: expected two hours");
});

test("many actions by the owner at the console are reported but freeze nothing, except for revocations", () => {
  const alarmOf = (kind: ActKind): boolean | undefined => {
    for (let nth = 0; nth < 400; nth++) {
      const alarm = watch.act(act(kind, { who: OWNER, target: `agent-${nth}` }), 1000 + nth);
      if (alarm !== undefined) return alarm.freezes;
    }
    return undefined;
  };
  expect(alarmOf("read")).toBe(false);
  expect(alarmOf("operate")).toBe(false);
  watch.clearActivity("owner");
  expect(alarmOf("kill")).toBe(false);
  watch.clearActivity("owner");
  expect(alarmOf("revoke")).toBe(true);
});

test("after a review an operator's counts reset, and other operators are unaffected", async () => {
  const anyAct = fc.record({
    kind: fc.constantFrom(...KINDS),
    name: fc.constantFrom("ada", "bob"),
    target: fc.constantFrom("a", "b", "c", "d"),
    share: fc.double({ min: 0, max: 1, noNaN: true }),
    afterMs: fc.integer({ min: 0, max: 5000 }),
  });
  await fc.assert(
    fc.property(fc.array(anyAct, { maxLength: 300 }), (acts) => {
      const both = new OperatorWatch();
      const alone = new OperatorWatch();
      let atMs = 1_000_000;
      for (const { name, afterMs, kind, target, share } of acts) {
        atMs += afterMs;
        const one = act(kind, { who: { ...ADA, name }, target, share });
        const alarm = both.act(one, atMs);
        if (name === "ada") expect(alone.act(one, atMs)).toEqual(alarm);
      }
      both.clearActivity("ada");
      // A small, harmless first action breaks no rule.
      expect(both.act(act("operate"), atMs + 1)).toBeUndefined();
    }),
    { numRuns: 200 },
  );
});
