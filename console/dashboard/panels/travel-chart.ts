/** A live chart of a running operation: the shares of its agents that are released, READY and have acted, over time. */
import { drawing, element } from "../dom.ts";
import type { Operation } from "../model.ts";

const HEIGHT = 96;
const LEFT = 62;
const RIGHT = 8;
const TOP = 6;
const FLOOR = 76;
/** Time after T that the axis covers from the start, ms. */
const AFTER_MS = 500;
/** Maximum samples kept; a longer operation loses the oldest. */
const MAX_SAMPLES = 600;

const LINES = ["released", "ready", "acted"] as const;

type Sample = Readonly<Record<"atMs" | (typeof LINES)[number], number>>;

/** Samples the progress of the latest operation. */
export class Travel {
  #id = "";
  #samples: Sample[] = [];

  /** Records a sample at `nowMs` on the mesh's clock. A different operation resets the samples. */
  note({ id, agents }: Operation, nowMs: number): void {
    if (id !== this.#id) this.#samples = [];
    this.#id = id;
    const addressed = Math.max(1, agents.selected - agents.skipped);
    const { ready, acted } = agents;
    const released = agents.sent + ready + agents.conflict + agents.failed;
    if (this.#samples.length === MAX_SAMPLES) this.#samples.shift();
    this.#samples.push({
      atMs: nowMs,
      released: released / addressed,
      ready: ready / addressed,
      acted: acted / addressed,
    });
  }

  /** Draws the samples of `operation`, `width` pixels wide. */
  chart({ id, createdMs, arrivalMs }: Operation, width: number): HTMLElement | undefined {
    const samples = this.#samples;
    const last = samples.at(-1);
    if (id !== this.#id || last === undefined) return undefined;
    const zeroMs = arrivalMs ?? createdMs;
    const endMs = Math.max(last.atMs, zeroMs + AFTER_MS);
    // The hours that an operation has waited would leave no room for its samples.
    const startMs = Math.max(createdMs, samples[0].atMs - AFTER_MS);
    const x = (ms: number): number =>
      LEFT + ((ms - startMs) / Math.max(1, endMs - startMs)) * (width - LEFT - RIGHT);
    const y = (share: number): number => FLOOR - share * (FLOOR - TOP);
    const svg = drawing("svg", {
      viewBox: `0 0 ${width} ${HEIGHT}`,
      class: "chart",
      role: "img",
      "aria-label": "Share of agents so far that were sent the message, are READY and have acted",
    });
    const line = (style: string, x1: number, y1: number, x2: number, y2: number): void =>
      svg.append(drawing("line", { x1, x2, y1, y2, class: style }));
    line("axis", LEFT, FLOOR, width - RIGHT, FLOOR);
    for (const [row, name] of LINES.entries()) {
      const points = samples.map((sample) => `${x(sample.atMs)},${y(sample[name])}`);
      svg.append(drawing("polyline", { points: points.join(" "), class: `line ${name}` }));
      const word = name === "ready" ? "READY" : name;
      svg.append(drawing("text", { x: 0, y: TOP + 12 + 24 * row, class: `word ${name}` }, word));
    }
    line("now", x(last.atMs), TOP, x(last.atMs), FLOOR);
    if (arrivalMs !== undefined) {
      line("t", x(zeroMs), 0, x(zeroMs), FLOOR + 4);
      svg.append(drawing("text", { x: x(zeroMs), y: HEIGHT - 4, "text-anchor": "middle" }, "T"));
    }
    return element("div", {}, svg);
  }
}
