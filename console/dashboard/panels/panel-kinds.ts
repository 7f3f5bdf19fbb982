/** The kinds of named agents and their slowest actions. This panel and the map share one place on the page. */
import { byId, type Content, element, fill, note } from "../dom.ts";
import { table } from "../tables.ts";
import type { FeedKind, FeedKinds } from "../wire.ts";
import { count, milliseconds, rate } from "../words.ts";

const SLOWEST = 5;
/** Rates are averaged over this time, ms. */
const WINDOW_MS = 5_500;
const HEADINGS = [
  "kind",
  "active",
  "stored",
  "calls",
  "errors",
  "total errors",
  "backlog",
  "subscribers",
];

/** Opens the panel in place of the map. Returns a function that shows a sample. */
export function openKinds(): (sample: FeedKinds) => void {
  let recent: FeedKinds[] = [];
  byId("pages").hidden = false;
  byId("show-kinds").onclick = () => showPage(true);
  byId("show-map").onclick = () => showPage(false);
  showPage(true);
  return (sample) => {
    recent = [...recent.filter(({ atMs }) => sample.atMs - atMs < WINDOW_MS), sample];
    const seconds = (sample.atMs - recent[0].atMs) / 1_000;
    const rows = sample.kinds.map((kind) => kindRow(kind, recent[0], seconds));
    fill(byId("kinds"), table(HEADINGS, rows, 1));
    fill(byId("slowest"), slowest(sample.kinds));
  };
}

function showPage(isKinds: boolean): void {
  byId("kinds-page").hidden = !isKinds;
  byId("map-page").hidden = isKinds;
  byId("show-kinds").setAttribute("aria-pressed", String(isKinds));
  byId("show-map").setAttribute("aria-pressed", String(!isKinds));
  document.querySelector(".skip")?.setAttribute("href", isKinds ? "#kinds-page" : "#cells");
}

function kindRow(kind: FeedKind, oldest: FeedKinds, seconds: number): Content[] {
  const { name, active, offline, stored, backlog, subscribers } = kind;
  const before = oldest.kinds.find((known) => known.name === name);
  const isRemote = offline !== undefined;
  // A worker that restarts counts from zero.
  const rateOf = (field: "calls" | "errors"): string =>
    before === undefined || seconds <= 0
      ? "–"
      : rate(Math.max(0, total(kind, field) - total(before, field)) / seconds);
  return [
    name,
    isRemote ? `${count(active)} of ${count(active + offline)} online` : count(active),
    isRemote ? "–" : count(stored),
    rateOf("calls"),
    rateOf("errors"),
    errorCount(total(kind, "errors")),
    count(backlog),
    isRemote ? "–" : count(subscribers),
  ];
}

function total({ actions }: FeedKind, field: "calls" | "errors"): number {
  return actions.reduce((sum, action) => sum + action[field], 0);
}

function errorCount(errors: number): Content {
  return errors === 0 ? "0" : element("span", { class: "bad" }, count(errors));
}

function slowest(kinds: readonly FeedKind[]): HTMLElement {
  const rows = kinds
    .flatMap(({ name, actions }) =>
      actions.map((action) => ({ ...action, name: `${name}.${action.name}` })),
    )
    .sort((a, b) => (b.meanMs ?? 0) - (a.meanMs ?? 0))
    .slice(0, SLOWEST)
    .map(({ name, meanMs, maxMs, calls, errors }) => [
      name,
      milliseconds(meanMs),
      milliseconds(maxMs),
      count(calls),
      errorCount(errors),
    ]);
  if (rows.length === 0) return note("empty", "No action has run yet.");
  return table(["action", "mean", "longest", "total calls", "total errors"], rows, 1);
}
