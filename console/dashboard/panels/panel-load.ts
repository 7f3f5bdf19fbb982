/** Charts of throughput, errors, CPU and memory, with one cursor for all four. */
import { byId, drawing, element } from "../dom.ts";
import { type FeedSample, KEPT_SAMPLES } from "../wire.ts";
import { clockTime, count, mebibytes, rate } from "../words.ts";

interface Chart {
  readonly id: string;
  readonly title: string;
  readonly help: string;
  readonly value: (sample: FeedSample) => number;
  readonly format: (value: number) => string;
  /** The scale reaches at least this value, so that noise does not fill the chart. */
  readonly floor: number;
}

const CHARTS: readonly Chart[] = [
  {
    id: "throughput",
    title: "Throughput",
    help: "Agent turns per second: one for each message, and for each agent of an operation",
    value: ({ turnsPerS }) => turnsPerS,
    format: rate,
    floor: 10,
  },
  {
    id: "errors",
    title: "Errors",
    help: "Failures and dead letters per second",
    value: ({ failuresPerS, deadLettersPerS }) => failuresPerS + deadLettersPerS,
    format: rate,
    floor: 2,
  },
  {
    id: "cpu",
    title: "CPU",
    help: "All threads of the process that serves this page; 100% is one core",
    value: ({ cpuCores }) => cpuCores,
    format: (cores) => `${count(cores * 100)}%`,
    floor: 1,
  },
  {
    id: "memory",
    title: "Memory",
    help: "Resident memory of the process that serves this page",
    value: ({ rssBytes }) => rssBytes,
    format: mebibytes,
    floor: 1,
  },
];

/** Size of a drawing in its own units; CSS stretches it. */
const WIDTH = 300;
const HEIGHT = 100;
const HEADROOM = 1.1;
const MINUTE_MS = 60_000;
const MAX_MINUTES = KEPT_SAMPLES / 60;
/** Samples further apart than their span plus this have a gap between them, ms. */
const GAP_MS = 100;
const KEY_STEPS: Readonly<Record<string, number>> = {
  ArrowLeft: -1,
  ArrowRight: 1,
  Home: -KEPT_SAMPLES,
  End: KEPT_SAMPLES,
};

/**
 * Draws the samples of the feed. The pointer or the arrow keys pick a moment to read. The returned function appends
 * samples, given oldest first, or replaces all if `isAll`.
 */
export function openLoad(): (added: readonly FeedSample[], isAll: boolean) => void {
  const target = byId("load");
  const figures = CHARTS.map(figureOf);
  let samples: readonly FeedSample[] = [];
  let picked: FeedSample | undefined;
  let minutes = 1;
  for (const { figure } of figures) {
    figure.onpointermove = figure.onpointerdown = (event) => onPointer(figure, event);
    target.append(figure);
  }
  target.onpointerleave = target.onblur = () => pick(undefined);
  target.addEventListener("keydown", onKey);
  draw();

  function add(added: readonly FeedSample[], isAll: boolean): void {
    const all = isAll ? added : [...samples, ...added];
    const endMs = all.at(-1)?.atMs ?? 0;
    samples = all.filter(({ atMs }) => endMs - atMs <= MAX_MINUTES * MINUTE_MS);
    const coveredMs = endMs - (samples[0]?.atMs ?? 0);
    minutes = Math.max(1, Math.ceil(coveredMs / MINUTE_MS));
    pick(samples.find((sample) => sample === picked));
  }

  function onPointer(figure: HTMLElement, { clientX }: PointerEvent): void {
    const { left, width } = figure.getBoundingClientRect();
    const x = ((clientX - left) / width) * WIDTH;
    const distance = ({ atMs }: FeedSample): number => Math.abs(xOf(atMs) - x);
    pick(samples.toSorted((a, b) => distance(a) - distance(b))[0]);
  }

  function onKey(event: KeyboardEvent): void {
    const step = KEY_STEPS[event.key];
    if (step === undefined || samples.length === 0) return;
    event.preventDefault();
    const last = samples.length - 1;
    const from = picked === undefined ? last : samples.indexOf(picked);
    const sample = samples[Math.min(last, Math.max(0, from + step))];
    pick(sample);
    const values = CHARTS.map(({ title, value, format }) => `${title} ${format(value(sample))}`);
    byId("spoken").textContent = `${clockTime(sample.atMs)}: ${values.join(", ")}`;
  }

  function pick(sample: FeedSample | undefined): void {
    picked = sample;
    draw();
  }

  function xOf(atMs: number): number {
    const agoMs = (samples.at(-1)?.atMs ?? 0) - atMs;
    return WIDTH * (1 - agoMs / (minutes * MINUTE_MS));
  }

  function draw(): void {
    const shown = picked ?? samples.at(-1);
    byId("load-time").textContent =
      picked === undefined ? `last ${minutes} min` : `at ${clockTime(picked.atMs)}`;
    const runs = runsOf(samples);
    for (const [index, { value, format, floor }] of CHARTS.entries()) {
      const { now, peak, svg } = figures[index];
      const highest = Math.max(0, ...samples.map(value));
      const top = Math.max(floor, highest * HEADROOM);
      now.textContent = shown === undefined ? "–" : format(value(shown));
      peak.textContent = shown === undefined ? "" : `peak ${format(highest)}`;
      svg.replaceChildren(...runs.flatMap((run) => curve(run, (one) => value(one) / top)));
      if (picked === undefined) continue;
      const x = xOf(picked.atMs);
      svg.append(drawing("line", { class: "cursor", x1: x, x2: x, y1: 0, y2: HEIGHT }));
    }
  }

  /** Area and line of consecutive samples; `height` gives 0 to 1. */
  function curve(run: readonly FeedSample[], height: (sample: FeedSample) => number): SVGElement[] {
    const point = (atMs: number, share: number): string =>
      `${Math.max(0, xOf(atMs)).toFixed(1)},${(HEIGHT * (1 - share)).toFixed(1)}`;
    const startMs = run[0].atMs - run[0].spanMs;
    const points = run.map((sample) => point(sample.atMs, height(sample)));
    const line = [point(startMs, height(run[0])), ...points].join(" ");
    const area = `${point(startMs, 0)} ${line} ${point(run[run.length - 1].atMs, 0)}`;
    return [drawing("polygon", { points: area }), drawing("polyline", { points: line })];
  }

  return add;
}

interface Figure {
  readonly figure: HTMLElement;
  readonly now: HTMLElement;
  readonly peak: HTMLElement;
  readonly svg: SVGElement;
}

function figureOf({ id, title, help }: Chart): Figure {
  const now = element("b", {});
  const peak = element("span", { class: "peak" });
  const svg = drawing("svg", {
    viewBox: `0 0 ${WIDTH} ${HEIGHT}`,
    preserveAspectRatio: "none",
    "aria-hidden": "true",
  });
  const caption = element("figcaption", {}, element("span", { class: "quiet" }, title), now);
  const figure = element("figure", { id: `load-${id}`, title: help }, caption, svg, peak);
  return { figure, now, peak, svg };
}

/** Splits the samples where nothing was measured, so that no line is drawn across a gap. */
function runsOf(samples: readonly FeedSample[]): FeedSample[][] {
  const runs: FeedSample[][] = [];
  for (const [index, sample] of samples.entries()) {
    const isNext = index > 0 && sample.atMs - samples[index - 1].atMs <= sample.spanMs + GAP_MS;
    if (isNext) runs[runs.length - 1].push(sample);
    else runs.push([sample]);
  }
  return runs;
}
