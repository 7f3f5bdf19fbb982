/** The latest operation: each tier's progress, the agents in READY, CONFLICT and TRANSIT, and the timing around T. */
import { byId, element, fill, note } from "../dom.ts";
import type { Moments, Operation, Quantiles } from "../model.ts";
import { count, duration, measured, milliseconds, share } from "../words.ts";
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

/** Shows an operation as of `nowMs` on the mesh's clock, or a placeholder when there is none. */
export function showOperation(
  operation: Operation | undefined,
  nowMs: number,
  travel: Travel,
): void {
  const target = byId("operation");
  if (operation === undefined) {
    const example = byId("pages").hidden ? "cascade sync" : "mesh.all(kind).action()";
    fill(target, note("empty", "None yet. ", element("code", {}, example)));
    return;
  }
  const { moments, result } = operation;
  const width = target.clientWidth || 600;
  fill(
    target,
    head(operation, nowMs),
    tiers(operation),
    counts(operation),
    result?.skips ? note("caption", `skipped: ${result.skips}`) : undefined,
    moments === undefined ? travel.chart(operation, width) : momentsChart(moments, width),
    moments === undefined ? undefined : quantiles(moments, operation.hold),
  );
}

function head(operation: Operation, nowMs: number): HTMLElement {
  const { id, verb, call, result } = operation;
  const { missedQuorum, isCatchUp, strategy = operation.strategy } = result ?? {};
  const sent = strategy === "scatter-gather" ? strategy : `${strategy} cascade`;
  const name = isCatchUp ? "catch-up" : sent;
  const title = call === undefined ? `${verb} · ${name}` : `all · ${call.kind}.${call.action}`;
  const badge =
    missedQuorum === undefined
      ? undefined
      : element("span", { class: "badge", title: missedQuorum }, "✕ quorum missed");
  return element(
    "div",
    { class: "op-head" },
    element("span", {}, element("b", { title: id }, title), " ", badge),
    element("span", { class: "mono quiet" }, when(operation, nowMs)),
  );
}

function when({ createdMs, arrivalMs, endedMs, end }: Operation, nowMs: number): string {
  if (endedMs !== undefined) {
    const how = end === undefined || end === "reported" ? "" : `, ${ENDS[end]}`;
    const tookMs = endedMs - createdMs;
    const took = tookMs < 60_000 ? measured(tookMs) : duration(tookMs);
    return `${took}, ${duration(Math.max(0, nowMs - endedMs))} ago${how}`;
  }
  if (arrivalMs === undefined) return "as soon as each can";
  const leftMs = arrivalMs - nowMs;
  return leftMs > 0 ? `T in ${milliseconds(leftMs)}` : `T + ${milliseconds(-leftMs)}`;
}

function tiers({ sectors, clusters, agents, hold }: Operation): HTMLElement {
  const addressed = agents.selected - agents.skipped;
  // An agent that does not hold for T acts in the turn that makes it READY.
  const acted = hold ? agents.acted : agents.ready;
  // Agents that have acted also count as READY.
  const sizes = { ...agents, ready: agents.ready - agents.acted };
  const stacked = PARTS.map((part) => bar(part, sizes[part], agents.selected));
  return element(
    "div",
    { class: "tiers" },
    ...tier("coverage", acted, agents.selected, true),
    ...tier("sectors", sectors.confirmed, sectors.expected, false),
    ...tier("clusters", clusters.reached, clusters.expected, false),
    ...tier("agents", agents.ready, addressed, true, stacked),
  );
}

function tier(
  name: string,
  reached: number,
  expected: number,
  hasShare: boolean,
  bars: readonly HTMLElement[] = [bar("reached", reached, expected)],
): HTMLElement[] {
  const suffix = hasShare ? `  ${share(reached / Math.max(1, expected))}` : "";
  return [
    element("span", {}, name),
    element("span", { class: "meter" }, ...bars),
    element("span", {}, `${count(reached)} / ${count(expected)}${suffix}`),
  ];
}

function bar(style: string, size: number, whole: number): HTMLElement {
  const made = element("i", { class: style });
  made.style.width = `${(100 * size) / Math.max(1, whole)}%`;
  return made;
}

/** As in the result of `cascade`, the agents that failed or refused are among those in TRANSIT. */
function counts({ agents, result }: Operation): HTMLElement {
  const { ready, conflict, skipped, sent, planned, acted } = agents;
  const refused = result?.refused ?? 0;
  const failed = agents.failed - refused;
  const entry = (part: string, word: string, value: number): HTMLElement =>
    element("span", {}, element("i", { class: `swatch ${part}` }), `${word} ${count(value)}`);
  return element(
    "div",
    { class: "counts" },
    entry("ready", "READY", ready),
    entry("acted", "acted", acted),
    entry("conflict", "CONFLICT", conflict),
    entry("sent", "TRANSIT", sent + agents.failed),
    failed > 0 ? entry("failed", "of which failed", failed) : undefined,
    refused > 0 ? entry("failed", "of which refused", refused) : undefined,
    planned > 0 ? entry("planned", "planned", planned) : undefined,
    entry("skipped", "skipped", skipped),
  );
}

function quantiles({ readyError, actError }: Moments, hold: boolean): HTMLElement {
  const of = ({ p50, p90, p99 }: Quantiles): string => [p50, p90, p99].map(measured).join(" · ");
  const acts = hold ? `, acting ${of(actError)}` : "";
  return note("caption", `off T, p50 · p90 · p99: READY ${of(readyError)}${acts}`);
}
