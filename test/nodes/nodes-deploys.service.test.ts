// Short forms of the proofs `graceful-stops` and `rolling-deploys`.
import { expect } from "vitest";
import { randomOf } from "../support/mesh.ts";
import { testWith } from "../support/programs.ts";
import { rollOut, stopNodes } from "../support/shop-deploys.ts";

const test = testWith("nats-server", "postgresql");
const SEED = Number(process.env.SEED ?? 1);
const LONG_MS = 400_000;
/** 15 sectors instead of 100. */
const meshOptions = { maxActive: 120 };

test(
  "a stop whose deadline ends the handover loses nothing, and says that it failed",
  async () => {
    const isEnough = (stops, phases) => stops === 8 || (stops >= 3 && phases.size > 0);
    const { violation, abandoned } = await stopNodes(randomOf(SEED), { isEnough, meshOptions });
    expect(violation).toBeUndefined();
    expect(abandoned).toBeGreaterThan(0);
  },
  LONG_MS,
);

test(
  "a deploy that migrates states fails no call, subscription or watch, also while only old code runs",
  async () => {
    const { violation, shop } = await rollOut(randomOf(SEED), { losesFirst: true, meshOptions });
    expect(violation).toBeUndefined();
    expect(shop.events).toBeGreaterThan(0);
  },
  LONG_MS,
);
