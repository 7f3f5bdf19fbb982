/** The indicators against their targets: since the start, and over the last hour. */
import { byId, element, fill } from "../dom.ts";
import type { Indicator } from "../model.ts";
import { table } from "../tables.ts";
import { duration, milliseconds, share, spaced } from "../words.ts";

/** Shows the members of `kpis` that are indicators. */
export function showKpis(kpis: Readonly<Record<string, unknown>>): void {
  const lastHour = (kpis.lastHour ?? {}) as Readonly<Record<string, Indicator | undefined>>;
  const rows = Object.entries(kpis)
    .filter((entry): entry is [string, Indicator] => isIndicator(entry[1]))
    .map(([name, indicator]) => row(name, indicator, lastHour[name]));
  fill(byId("kpis"), table(["indicator, target", "last hour", "overall"], rows, 1));
}

function isIndicator(member: unknown): member is Indicator {
  return typeof member === "object" && member !== null && "sense" in member;
}

function row(name: string, overall: Indicator, lastHour: Indicator | undefined): HTMLElement {
  const { target, sense, unit } = overall;
  const sign = sense === "at-least" ? "≥" : "≤";
  const wanted = unit === "share" ? `${Number((target * 100).toFixed(2))}%` : wantedTime(target);
  const goal = element("span", { class: "target" }, `${sign} ${wanted}`);
  // The figure would otherwise be read as the share of agents that are up.
  const meaning =
    name === "meshAvailability" && overall.met === false
      ? element("small", {}, " of the time with at least 95% of the agents up")
      : undefined;
  const title = element("td", {}, `${spaced(name)} `, goal, meaning);
  return element(
    "tr",
    overall.met === undefined ? { class: "unmeasured" } : {},
    title,
    cell(lastHour),
    cell(overall),
  );
}

function cell(indicator: Indicator | undefined): HTMLElement {
  const { value, unit, met, skippedShare } = indicator ?? {};
  // A symbol as well as a colour, for colour-blind users.
  const mark = met === undefined ? "" : met ? "✓" : "✕";
  const said = met === undefined ? "not measured yet" : met ? "met" : "missed";
  return element(
    "td",
    { class: met === false ? "n bad" : "n" },
    unit === "share" ? share(value, 2) : milliseconds(value),
    element("span", { class: met ? "kpi-mark good" : "kpi-mark", "aria-hidden": "true" }, mark),
    element("span", { class: "hidden" }, ` ${said} `),
    skippedShare ? element("small", {}, `${share(skippedShare)} skipped`) : undefined,
  );
}

function wantedTime(ms: number): string {
  return ms < 60_000 ? milliseconds(ms) : duration(ms).replace(/ 0[sm]$/, "");
}
