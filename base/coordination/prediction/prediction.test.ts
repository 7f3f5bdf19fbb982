import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { burstyQueue } from "../../../bench/operations/arrival-bursts.ts";
import {
  createPredictor,
  type Observation,
  PREDICTOR_KINDS,
  type Predictor,
  predictorBytes,
} from "./prediction.ts";

const IDLE = { tMs: 0, weight: 1, queuedWork: 0 };
const QS = [0.5, 0.6, 0.75, 0.9, 0.92, 0.95, 0.97, 0.99, 0.999];

/** A seeded generator of numbers in [0, 1). */
function random(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return state / 0x1_0000_0000;
  };
}

function fed(predictor: Predictor, agent: number, delays: Iterable<number>): Predictor {
  for (const delayMs of delays) predictor.observe(agent, { ...IDLE, delayMs });
  return predictor;
}

function leads(predictor: Predictor, agent = 0, load = IDLE): number[] {
  return QS.map((q) => predictor.predict(agent, q, load));
}

const delay = fc.oneof(
  fc.double({ min: 0, max: 2000, noNaN: true }),
  fc.constantFrom(0, 0.001, 10, 10, 10, 100, 5000, 1e6),
);
const anyNumber = fc.oneof(
  fc.double(),
  fc.constantFrom(Number.NaN, -1, 0, Number.POSITIVE_INFINITY, 1e300),
);

describe.each(PREDICTOR_KINDS)("any predictor (%s)", (kind) => {
  const create = (buffer?: ArrayBufferLike): Predictor =>
    createPredictor({ agents: 3, classes: "B", kind, ...(buffer && { buffer }) });

  test("a higher confidence never gives a shorter lead time, and all are finite and at least 0", async () => {
    await fc.assert(
      fc.property(fc.array(delay, { maxLength: 120 }), (delays) => {
        const found = leads(fed(create(), 0, delays));
        for (const [at, lead] of found.entries()) {
          expect(lead).toBeGreaterThanOrEqual(at === 0 ? 0 : found[at - 1] - 1e-9);
          expect(lead).toBeLessThan(1e9);
        }
      }),
    );
  });

  test("the probability of being READY rises with the available time, from 0 to nearly 1", async () => {
    await fc.assert(
      fc.property(fc.array(delay, { minLength: 1, maxLength: 60 }), (delays) => {
        const predictor = fed(create(), 0, delays);
        let last = 0;
        for (const available of [0, 1, 5, 20, 100, 400, 1000, 5000, 1e5]) {
          const chance = predictor.probabilityReady(0, available, IDLE);
          expect(chance).toBeGreaterThanOrEqual(last);
          expect(chance).toBeLessThanOrEqual(1);
          last = chance;
        }
        expect(predictor.probabilityReady(0, 0, IDLE)).toBe(0);
      }),
    );
  });

  test("invalid times, weights and queued work are ignored", async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.tuple(anyNumber, anyNumber, anyNumber), { maxLength: 40 }),
        (calls) => {
          const predictor = fed(create(), 0, [100, 110, 90]);
          for (const [delayMs, weight, queuedWork] of calls) {
            predictor.observe(0, { tMs: Number.NaN, delayMs, weight, queuedWork });
            expect(predictor.predict(0, 0.95, { tMs: 0, weight, queuedWork })).not.toBeNaN();
          }
          for (const lead of leads(predictor)) expect(lead).toBeGreaterThanOrEqual(0);
        },
      ),
    );
    const same = fed(create(), 0, [100, 110, 90]);
    const before = leads(same);
    fed(same, 0, [Number.NaN, -5, Number.NEGATIVE_INFINITY]);
    expect(leads(same)).toEqual(before);
    expect(same.samples(0)).toBe(3);
  });

  test("an omitted load means a message of usual weight and an empty queue", () => {
    const predictor = fed(create(), 0, [100, 140, 90, 100]);
    const bare = { tMs: 0 } as typeof IDLE;
    expect(predictor.predict(0, 0.95, bare)).toBe(predictor.predict(0, 0.95, IDLE));
    predictor.observe(0, { tMs: 0, delayMs: 100 } as Observation);
    expect(predictor.samples(0)).toBe(5);
    expect(predictor.predict(0, 0.95, bare)).toBeGreaterThan(0);
  });

  test("a view of the same memory predicts the same, and a successor continues from it", () => {
    const memory = new SharedArrayBuffer(predictorBytes({ agents: 3, kind }));
    const owner = create(memory);
    const view = create(memory);
    const alone = create();
    const next = random(3);
    for (let i = 0; i < 100; i++) {
      const agent = i % 3;
      const delayMs = 50 + 100 * next();
      owner.observe(agent, { ...IDLE, delayMs });
      alone.observe(agent, { ...IDLE, delayMs });
      expect(leads(view, agent)).toEqual(leads(owner, agent));
    }
    const successor = create(memory);
    successor.observe(1, { ...IDLE, delayMs: 300 });
    alone.observe(1, { ...IDLE, delayMs: 300 });
    expect(leads(owner, 1)).toEqual(leads(alone, 1));
  });

  test("uses the memory that it reports", () => {
    const one = predictorBytes({ agents: 1, kind });
    const many = predictorBytes({ agents: 30_001, kind });
    const { bytesPerAgent } = create();
    expect(bytesPerAgent).toBeLessThanOrEqual(200);
    // Class and cluster data is shared, which costs a few bytes per agent.
    expect((many - one) / 30_000).toBeGreaterThanOrEqual(bytesPerAgent);
    expect((many - one) / 30_000).toBeLessThan(bytesPerAgent + 4);
    expect(() => create(new ArrayBuffer(one - 1))).toThrow("buffer: expected at least");
  });
});

describe("the arrival predictor", () => {
  test("achieves the promised share, whatever the delays do", () => {
    const next = random(11);
    const normal = (): number => next() + next() + next() - 1.5;
    const sequences: Record<string, (i: number) => number> = {
      steady: () => 100 + 20 * normal(),
      "two modes": () => (next() < 0.3 ? 400 : 60) + 5 * normal(),
      // A pause is 200 times the spread of the other delays.
      pausing: () => (next() < 0.1 ? 400 : 8) + 2 * normal(),
      "pausing seldom": () => (next() < 0.06 ? 400 : 8) + 2 * normal(),
      "heavy tail": () => 20 / (1 - next()) ** 0.6,
      drifting: (i) => 50 + i / 20 + 10 * normal(),
      shifting: (i) => (Math.floor(i / 700) % 2 === 0 ? 80 : 500) + 20 * normal(),
      bursting: (i) => (i % 100 < 15 ? 600 : 40) + 10 * normal(),
      falling: (i) => 10_000 / (1 + i / 100) + 5 * normal(),
    };
    for (const [name, draw] of Object.entries(sequences)) {
      const predictor = createPredictor({ agents: 1, classes: "E" });
      const hits = [0, 0, 0];
      const messages = 6000;
      for (let i = 0; i < messages; i++) {
        const delayMs = Math.max(0, draw(i));
        for (const [at, q] of [0.9, 0.95, 0.99].entries())
          if (delayMs <= predictor.predict(0, q, IDLE)) hits[at]++;
        predictor.observe(0, { ...IDLE, delayMs });
      }
      for (const [at, q] of [0.9, 0.95, 0.99].entries()) {
        const kept = hits[at] / messages - q;
        expect(kept, `${name}, q = ${q}`).toBeGreaterThan(-0.02);
        expect(kept, `${name}, q = ${q}`).toBeLessThan(0.02);
      }
    }
  });

  test("probabilityReady is the inverse of predict above the centre", () => {
    const next = random(5);
    const predictor = createPredictor({ agents: 1, classes: "C" });
    for (let i = 0; i < 80; i++) {
      for (const q of QS) {
        const lead = predictor.predict(0, q, IDLE);
        // With equal margins one lead time matches several q. The result is the highest q that was calibrated.
        const q2 = predictor.probabilityReady(0, lead, IDLE);
        expect(predictor.predict(0, q2, IDLE)).toBeCloseTo(lead, 3);
        expect(q2).toBeGreaterThanOrEqual(Math.min(q, 0.99) - 1e-6);
      }
      predictor.observe(0, { ...IDLE, delayMs: 100 + 50 * next() });
    }
  });

  test("one value, however large, moves an agent's estimate by no more than a few of its scale units", () => {
    const next = random(9);
    const usual = Array.from({ length: 300 }, () => 100 + 20 * next());
    const clean = fed(createPredictor({ agents: 1, classes: "B" }), 0, usual);
    const hit = fed(createPredictor({ agents: 1, classes: "B" }), 0, [...usual, 1e6]);
    expect(hit.predict(0, 0.5, IDLE)).toBeLessThan(clean.predict(0, 0.5, IDLE) + 10);
    expect(hit.predict(0, 0.99, IDLE)).toBeLessThan(clean.predict(0, 0.99, IDLE) + 150);
  });

  test("one agent's false reports do not move the others in its class", () => {
    const honest = (lie: boolean): number => {
      const predictor = createPredictor({ agents: 50, classes: "B" });
      const next = random(2);
      for (let round = 0; round < 60; round++) {
        for (let agent = 0; agent < 50; agent++) {
          const delayMs = 100 + 20 * next();
          predictor.observe(agent, { ...IDLE, delayMs: lie && agent === 7 ? 1e6 : delayMs });
        }
      }
      return predictor.predict(3, 0.95, IDLE);
    };
    expect(Math.abs(honest(true) - honest(false))).toBeLessThan(5);
  });

  test("a lasting shift is adopted within a few messages", () => {
    const predictor = fed(createPredictor({ agents: 1, classes: "C" }), 0, Array(200).fill(100));
    fed(predictor, 0, Array(3).fill(300));
    expect(Math.abs(predictor.predict(0, 0.5, IDLE) - 300)).toBeLessThan(5);
  });

  test("aims at the main mode of the values, not between two modes", () => {
    const next = random(4);
    const delays = Array.from({ length: 400 }, () => (next() < 0.7 ? 100 : 500) + 10 * next());
    const aim = fed(createPredictor({ agents: 1, classes: "E" }), 0, delays).predict(0, 0.5, IDLE);
    expect(Math.abs(aim - 105)).toBeLessThan(50);
  });

  test("an unmeasured agent is assumed to be like its cluster, or else its class", () => {
    const classes = ["A", "A", "A", "B"];
    const clusterOf = [0, 0, 1, 1];
    const predictor = createPredictor({ agents: 4, classes, clusterOf });
    const before = predictor.predict(3, 0.5, IDLE);
    fed(predictor, 0, [40, 42, 41, 40, 39]);
    expect(predictor.predict(1, 0.5, IDLE)).toBeCloseTo(40.4, 0);
    expect(predictor.predict(2, 0.5, IDLE)).toBeCloseTo(40.4, 0);
    expect(predictor.predict(3, 0.5, IDLE)).toBe(before);
    expect(predictor.samples(1)).toBe(0);
  });

  test("learns the cost of a queue, whether counted or weighted", () => {
    for (const unit of [1, 2.5]) {
      const next = random(6);
      const predictor = createPredictor({ agents: 1, classes: "D" });
      for (let i = 0; i < 3000; i++) {
        const before = Math.floor(4 * next());
        const delayMs = 100 * (1 + before) + 10 * next();
        predictor.observe(0, { tMs: i, weight: 1, queuedWork: before * unit, delayMs });
      }
      for (const before of [0, 1, 2, 3]) {
        const lead = predictor.predict(0, 0.5, { ...IDLE, queuedWork: before * unit });
        expect(Math.abs(lead - 100 * (1 + before))).toBeLessThan(40);
      }
    }
  });

  test.each([0.8, 1.3, 4])(
    "keeps its share for an hour of bursts at %f times the capacity",
    (load) => {
      const { delayMs, weight, queue } = burstyQueue(21, load);
      const predictor = createPredictor({ agents: 1, classes: "D" });
      const sum = { ready: 0, idleMs: 0 };
      for (let at = 0; at < delayMs.length; at++) {
        const seen = { tMs: at, weight: weight[at], queuedWork: queue[at], delayMs: delayMs[at] };
        const idleMs = predictor.predict(0, 0.95, seen) - delayMs[at];
        if (idleMs >= 0) sum.ready++;
        sum.idleMs += Math.max(0, idleMs);
        predictor.observe(0, seen);
      }
      expect(sum.ready / delayMs.length).toBeGreaterThan(0.94);
      // Six service times, however long the queue gets.
      expect(sum.idleMs / delayMs.length).toBeLessThan(720);
    },
  );

  test("learns the cost of weight, including when it has none", () => {
    const next = random(8);
    const predictor = createPredictor({ agents: 2, classes: "D" });
    for (let i = 0; i < 2000; i++) {
      const weight = next() < 0.5 ? 0.5 : 2;
      predictor.observe(0, { ...IDLE, weight, delayMs: 100 * weight + 5 * next() });
      predictor.observe(1, { ...IDLE, weight, delayMs: 150 + 5 * next() });
    }
    const aim = (agent: number, weight: number): number =>
      predictor.predict(agent, 0.5, { ...IDLE, weight });
    expect(Math.abs(aim(0, 0.5) - 52)).toBeLessThan(15);
    expect(Math.abs(aim(0, 2) - 202)).toBeLessThan(15);
    expect(Math.abs(aim(1, 2) - aim(1, 0.5))).toBeLessThan(15);
  });

  test("a very slow first message does not distort the predictions after it", () => {
    const predictor = createPredictor({ agents: 40, classes: "A" });
    for (let round = 0; round < 6; round++) {
      for (let agent = 0; agent < 40; agent++) {
        const far = round === 0 && agent % 10 === 3;
        predictor.observe(agent, { ...IDLE, delayMs: 8 + (agent % 3) + (far ? 400 : 0) });
      }
    }
    expect(Math.abs(predictor.predict(3, 0.5, IDLE) - 9)).toBeLessThan(10);
  });

  /** Delays in ms by the number of messages since the change, and a noise from −1 to 1. */
  const changes: Record<string, (since: number, noise: number) => number> = {
    "a slowdown": (since, noise) => (since < 0 ? 100 : 600) + 20 * noise,
    "a speed-up": (since, noise) => (since < 0 ? 3000 : 200) * (1 + 0.1 * noise),
    "a small step": (since, noise) => (since < 0 ? 100 : 130) + 3 * noise,
    "a ramp": (since, noise) => 100 + 70 * Math.max(0, since) + 10 * noise,
    "a draining backlog": (since, noise) => (since < 0 ? 10 : 9000 - 150 * since) + 2 * noise,
    "a recovery": (since, noise) => (since >= -30 && since < 0 ? 5000 : 100) + 20 * noise,
  };
  test.each(Object.keys(changes))("follows %s of a whole class from the fifth message", (name) => {
    const agents = 100;
    const next = random(13);
    const predictor = createPredictor({ agents, classes: "C" });
    const sum = { messages: 0, near: 0, ready: 0, idleMs: 0 };
    for (let since = -100; since < 24; since++) {
      for (let agent = 0; agent < agents; agent++) {
        const delayMs = changes[name](since, 2 * next() - 1);
        if (since >= 4) {
          const idleMs = predictor.predict(agent, 0.95, IDLE) - delayMs;
          sum.messages++;
          if (Math.abs(predictor.predict(agent, 0.5, IDLE) - delayMs) <= 50) sum.near++;
          if (idleMs >= 0) sum.ready++;
          sum.idleMs += Math.max(0, idleMs);
        }
        predictor.observe(agent, { ...IDLE, delayMs });
      }
    }
    expect(sum.near / sum.messages).toBeGreaterThan(0.98);
    expect(sum.ready / sum.messages).toBeGreaterThan(0.93);
    expect(sum.idleMs / sum.messages).toBeLessThan(80);
  });

  test("agents with outages do not make the others of their class wait much longer", () => {
    const marginBeside = (failing: number): number => {
      const next = random(15);
      const predictor = createPredictor({ agents: 100, classes: "A" });
      for (let round = 0; round < 65; round++) {
        for (let agent = 0; agent < 100; agent++) {
          const outageMs = agent < failing && round >= 60 ? 10 ** (round - 58) : 0;
          predictor.observe(agent, { ...IDLE, delayMs: 100 + 20 * next() + outageMs });
        }
      }
      return predictor.predict(99, 0.95, IDLE) - predictor.predict(99, 0.5, IDLE);
    };
    expect(marginBeside(90)).toBeLessThan(3 * marginBeside(0));
  });

  test("the margin learned for rare pauses does not multiply when all delays begin to vary", () => {
    const next = random(16);
    const predictor = createPredictor({ agents: 1, classes: "E" });
    const pausing = Array.from({ length: 2000 }, () => (next() < 0.08 ? 400 : 8) + next());
    const varying = Array.from({ length: 30 }, () => 200 + 400 * next());
    expect(fed(predictor, 0, [...pausing, ...varying]).predict(0, 0.95, IDLE)).toBeLessThan(1500);
  });

  test("aims between two peaks that are both within 50 ms of one lead time", () => {
    const next = random(17);
    const delays = Array.from({ length: 200 }, () => (next() < 0.75 ? 200 : 280));
    const aim = fed(createPredictor({ agents: 1, classes: "D" }), 0, delays).predict(0, 0.5, IDLE);
    expect(Math.abs(aim - 240)).toBeLessThanOrEqual(10);
  });

  test("one agent whose delays rise is followed at once, however many others its class has", () => {
    const predictor = createPredictor({ agents: 1000, classes: "C" });
    fed(predictor, 7, Array(100).fill(100));
    fed(predictor, 7, Array(3).fill(170));
    expect(Math.abs(predictor.predict(7, 0.5, IDLE) - 170)).toBeLessThan(15);
  });

  test("learns separate costs for similar weights, and stays accurate behind a queue", () => {
    const kinds = [
      { weight: 0.4, serviceMs: 75 },
      { weight: 0.9, serviceMs: 130 },
      { weight: 1.06, serviceMs: 250 },
      { weight: 2.7, serviceMs: 190 },
    ];
    const next = random(12);
    const predictor = createPredictor({ agents: 2, classes: "D" });
    for (let i = 0; i < 20_000; i++) {
      const { weight, serviceMs } = kinds[Math.floor(4 * next())];
      const queuedWork = next() < 0.3 ? 1 : 0;
      const delayMs = serviceMs + 20 * next() + queuedWork * 150 * next();
      predictor.observe(i % 2, { ...IDLE, weight, queuedWork, delayMs });
    }
    for (const { weight, serviceMs } of kinds) {
      const lead = predictor.predict(0, 0.5, { ...IDLE, weight });
      expect(Math.abs(lead - serviceMs - 10), `weight ${weight}`).toBeLessThan(25);
    }
  });
});

test("invalid options are named", () => {
  const make = (options: object): (() => Predictor) => {
    return () => createPredictor({ agents: 2, classes: "A", ...options } as never);
  };
  expect(make({ agents: -1 })).toThrow("agents: expected a whole number");
  expect(make({ kind: "crystal ball" })).toThrow("kind: expected one of arrival, seed");
  expect(make({ classes: ["A"] })).toThrow("classes: expected one for each of 2 agents, got 1");
  expect(make({ classes: [0, 9] })).toThrow("classes: expected class indices from 0 to 5, got 9");
  expect(make({ classes: "Z" })).toThrow("impedance class: expected one of");
  expect(make({ clusterOf: () => -1 })).toThrow("clusterOf of agent 0: expected a whole number");
});
