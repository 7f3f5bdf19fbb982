import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { Browser } from "playwright-core";
import { serveMesh } from "../../index.ts";
import { openBrowser } from "../harness/browser.ts";
import { type Bench, type Metric, parameter, percentile } from "../harness/harness.ts";
import { startMesh } from "../harness/mesh.ts";

/*
 *   printed URL ─▶ page ─▶ login, commands ─▶ feed ─▶ a cell for each of 30,000 agents, drawn
 *   0 ms                                                                     what is measured
 */
const SECTORS = parameter("first-paint sectors of 300 agents", { smoke: 2, full: 100 });
const SETTLE_MS = parameter("first-paint settle ms", { smoke: 100, full: 20_000 });
const LOADS = parameter("first-paint loads", { smoke: 2, full: 20 });
const DESK = { viewport: { width: 1_440, height: 900 }, colorScheme: "light" } as const;
const LIMIT_MS = 30_000;

/** What a page has drawn, and when. */
interface Painted {
  /** From navigation to the first frame after the cells were drawn. */
  readonly ms: number;
  /** Agents whose cell had an impedance colour. */
  readonly alive: number;
}

// Page scripts are strings, because they use the browser's globals.
/** Runs before the page's code, and records the first frame with cells. */
const WATCH = `
  const draw = CanvasRenderingContext2D.prototype.drawImage;
  window.painted = new Promise((resolve, reject) => {
    setTimeout(() => reject(new Error("no cells within ${LIMIT_MS} ms")), ${LIMIT_MS});
    CanvasRenderingContext2D.prototype.drawImage = function (bitmap, ...place) {
      draw.call(this, bitmap, ...place);
      if (this.canvas.id !== "cells") return;
      const { data } = bitmap.getContext("2d").getImageData(0, 0, bitmap.width, bitmap.height);
      const pixels = new Uint32Array(data.buffer);
      // Before the first cells have come there is nothing to be drawn.
      if (pixels.every((pixel) => pixel === 0)) return;
      CanvasRenderingContext2D.prototype.drawImage = draw;
      requestAnimationFrame((ms) => resolve({ ms, pixels }));
    };
  });`;
const PAINTED = `painted.then(async ({ ms, pixels }) => {
  const { paletteOf } = await import("/dashboard/palette.js");
  const colours = new Set(paletteOf("impedance", "light").table.subarray(0, 251));
  return { ms, alive: pixels.filter((pixel) => colours.has(pixel)).length };
})`;

/** Opens the URL in a fresh browser context. */
async function load(browser: Browser, url: string): Promise<Painted> {
  const context = await browser.newContext(DESK);
  try {
    await context.addInitScript(WATCH);
    const page = await context.newPage();
    await page.goto(url, { waitUntil: "commit" });
    return await page.evaluate<Painted>(PAINTED);
  } finally {
    await context.close();
  }
}

const MS: Metric = { unit: "ms", better: "less", goal: 1_000 };

export const firstPaint: Bench = {
  name: "first-paint",
  question: "How soon does a browser that opens the printed URL show all agents as they are?",
  metrics: { p50: MS, max: MS },
  ours: async (measured) => {
    await using browser = await openBrowser();
    await using mesh = await startMesh("agents/agent-count", { topology: { sectors: SECTORS } });
    await using server = await serveMesh(mesh);
    await sleep(SETTLE_MS);
    const times: number[] = [];
    for (let i = 0; i < LOADS; i++) {
      const { ms, alive } = await load(browser, server.url);
      assert.equal(alive, mesh.topology.agents);
      times.push(ms);
    }
    measured("p50", percentile(times, 0.5));
    measured("max", Math.max(...times));
  },
  peers: {},
};
