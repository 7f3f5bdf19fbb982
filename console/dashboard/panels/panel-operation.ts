/** The latest operation: each tier's progress, the agents in READY, CONFLICT and TRANSIT, and the timing around T. */
import { byId, element, fill } from "../dom.ts";
import type { Operation, Quantiles } from "../model.ts";
import { count, duration, milliseconds, share } from "../words.ts";
import { momentsChart } from "./moments-chart.ts";
import type { Travel } from "./travel-chart.ts";

/** Descriptions of the ways in which an operation can end badly. */
const ENDS = {
  timeout: "not all sectors had reported in time",
  "gate-failed": "too few sectors confirmed, no agent was asked",
  aborted: "cancelled",
  "mesh-stopped": "the mesh stopped",
} as const;

const PARTS = ["acted", "ready", "conflict", "failed", "sent", "planned", "skipped"] as const;

/**
 * Shows an operation as of `nowMs` on the mesh's clock, or a placeholder when there is none. `missedQuorum` says why
 * it failed, if it did.
 */
export function showOperation(
  operation: Operation | undefined,
  nowMs: number,
  travel: Travel,
  missedQuorum?: string,
): void {
  const target = byId("operation");
  if (operation === undefined) {
    const example = byId("pages").hidden ? "cascade sync" : "mesh.all(kind).action()";
    fill(target, element("p", { class: "empty" }, "None yet. ", element("code", {}, example)));
    return;
  }
  const { moments } = operation;
  const width = target.clientWidth || 600;
  fill(
    target,
    head(operation, nowMs, missedQuorum),
    tiers(operation),
    counts(operation),
    moments === undefined ? travel.chart(operation, width) : momentsChart(moments, width),
    moments === undefined ? undefined : quantiles(operation),
  );
}

function head(operation: Operation, nowMs: number, missedQuorum: string | undefined): HTMLElement {
  const { verb, strategy, call } = operation;
  const name = strategy === "scatter-gather" ? strategy : `${strategy} cascade`;
  return element(
    "div",
    { class: "op-head" },
    element(
      "span",
      {},
      element(
        "b",
        {},
        call === undefined ? `${verb} · ${name}` : `all · ${call.kind}.${call.action}`,
      ),
      " ",
      missedQuorum === undefined
        ? undefined
        : element("span", { class: "badge", title: missedQuorum }, "✕ quorum missed"),
    ),
    element("span", { class: "mono quiet" }, when(operation, nowMs)),
  );
}

function when({ createdMs, arrivalMs, endedMs, end }: Operation, nowMs: number): string {
  if (endedMs !== undefined) {
    const how = end === undefined || end === "reported" ? "" : `, ${ENDS[end]}`;
    return `${milliseconds(endedMs - createdMs)}, ${duration(Math.max(0, nowMs - endedMs))} ago${how}`;
  }
  if (arrivalMs === undefined) return "as soon as each can";
  const leftMs = arrivalMs - nowMs;
  return leftMs > 0 ? `T in ${milliseconds(leftMs)}` : `T + ${milliseconds(-leftMs)}`;
}

function tiers({ sectors, clusters, agents, hold }: Operation): HTMLElement {
  const addressed = agents.selected - agents.skipped;
  // An agent that does not hold for T acts in the turn that makes it READY.
  const acted = hold ? agents.acted : agents.ready;
  return element(
    "div",
    { class: "tiers" },
    ...tier("coverage", acted, agents.selected, `  ${share(acted / Math.max(1, agents.selected))}`),
    ...tier("sectors", sectors.confirmed, sectors.expected),
    ...tier("clusters", clusters.reached, clusters.expected),
    element("span", {}, "agents"),
    stacked(agents),
    element(
      "span",
      {},
      `${count(agents.ready)} / ${count(addressed)}  ${share(agents.ready / Math.max(1, addressed))}`,
    ),
  );
}

function tier(name: string, reached: number, expected: number, suffix = ""): HTMLElement[] {
  const bar = element("i", { class: "reached" });
  bar.style.width = `${(100 * reached) / Math.max(1, expected)}%`;
  return [
    element("span", {}, name),
    element("span", { class: "meter" }, bar),
    element("span", {}, `${count(reached)} / ${count(expected)}${suffix}`),
  ];
}

function stacked(agents: Operation["agents"]): HTMLElement {
  const bars = PARTS.map((part) => {
    const bar = element("i", { class: part });
    // Agents that have acted also count as READY.
    const size = part === "ready" ? agents.ready - agents.acted : agents[part];
    bar.style.width = `${(100 * size) / Math.max(1, agents.selected)}%`;
    return bar;
  });
  return element("span", { class: "meter" }, ...bars);
}

function counts({ agents }: Operation): HTMLElement {
  const { ready, conflict, skipped, sent, planned, acted, failed } = agents;
  const entry = (part: string, word: string, value: number): HTMLElement =>
    element("span", {}, element("i", { class: `swatch ${part}` }), `${word} ${count(value)}`);
  return element(
    "div",
    { class: "counts" },
    entry("ready", "READY", ready),
    entry("acted", "acted", acted),
    entry("conflict", "CONFLICT", conflict),
    entry("sent", "TRANSIT", sent),
    planned > 0 ? entry("planned", "planned", planned) : undefined,
    failed > 0 ? entry("failed", "failed", failed) : undefined,
    entry("skipped", "skipped", skipped),
  );
}

function quantiles({ moments, hold }: Operation): HTMLElement {
  const { readyError, actError } = moments ?? NONE;
  const of = ({ p50, p90, p99 }: Quantiles): string =>
    [p50, p90, p99].map(milliseconds).join(" · ");
  const acts = hold ? `, acting ${of(actError)}` : "";
  return element(
    "p",
    { class: "caption" },
    `off T, p50 · p90 · p99: READY ${of(readyError)}${acts}`,
  );
}

const NONE = {
  readyError: { p50: null, p90: null, p99: null },
  actError: { p50: null, p90: null, p99: null },
};
