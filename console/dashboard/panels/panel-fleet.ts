/** The devices and services by name, the worst first. The panel stays hidden on a mesh that has none. */
import { byId, element, fill, note } from "../dom.ts";
import { type DashboardSession, poll } from "../session.ts";
import { table } from "../tables.ts";
import { clockTime, count, duration, milliseconds } from "../words.ts";

const REFRESH_MS = 2_000;
/** While there is no fleet, only one refresh in this many asks for it, because that scans all agents. */
const IDLE_REFRESHES = 5;
const MAX_LISTED = 200;
const HEADINGS = ["name", "state", "since", "last error", "latency", "processing", "queue"];
const FIRST_FIGURE = 4;

/** A row of the `agents` command. */
interface Member {
  readonly agentId: string;
  readonly operationalState: string;
  readonly downReason?: string;
  readonly stateSinceMs: number;
  readonly lastError?: { readonly message: string; readonly atMs: number };
  readonly isAvoided: boolean;
  readonly isFrozen?: true;
  readonly isMeasured: boolean;
  readonly isProcessingMeasured: boolean;
  readonly currentLatencyMs: number;
  readonly currentProcessingMs: number;
  readonly currentQueueDepth: number;
}

/** Lists the fleet while the page is visible. `open` shows the agent panel of a member, and `nowMs` is the feed's clock. */
export function openFleet(
  session: DashboardSession,
  open: (address: string) => void,
  nowMs: () => number,
): void {
  const target = byId("fleet");
  const section = target.closest("section") as HTMLElement;
  let refreshes = 0;
  target.onclick = (event) => {
    const address = (event.target as HTMLElement).closest("button")?.dataset.address;
    if (address !== undefined) open(address);
  };
  poll(REFRESH_MS, async () => {
    if (section.hidden && refreshes++ % IDLE_REFRESHES !== 0) return;
    try {
      const filter = { remote: true, worst: true, limit: MAX_LISTED + 1 };
      const members = await session.look<readonly Member[]>("agents", filter);
      section.hidden = members.length === 0;
      show(target, members, nowMs());
    } catch (error) {
      fill(target, note("bad", (error as Error).message));
    }
  });
}

function show(target: HTMLElement, members: readonly Member[], nowMs: number): void {
  const isCut = members.length > MAX_LISTED;
  const listed = members.slice(0, MAX_LISTED);
  const down = listed.filter(({ downReason }) => downReason !== undefined).length;
  byId("fleet-title").textContent = isCut
    ? `Fleet (the worst ${count(MAX_LISTED)}, of which ${count(down)} down)`
    : `Fleet (${count(listed.length - down)} of ${count(listed.length)} up)`;
  const focused = (document.activeElement as HTMLElement | null)?.dataset.address;
  const hadFocus = target.contains(document.activeElement);
  const rows = listed.map((member) => row(member, nowMs));
  fill(target, table(HEADINGS, rows, FIRST_FIGURE));
  // The figures change at each refresh, which replaces the rows.
  for (const button of hadFocus ? target.querySelectorAll("button") : [])
    if (button.dataset.address === focused) button.focus({ preventScroll: true });
}

function row(member: Member, nowMs: number): HTMLElement {
  const { agentId, downReason, operationalState, stateSinceMs, lastError } = member;
  const name = element("button", { type: "button", "data-address": agentId }, agentId);
  const isDegraded = operationalState === "degraded";
  const state = downReason ?? (member.isFrozen ? "frozen" : isDegraded ? "degraded" : "up");
  const tone = downReason !== undefined ? "bad" : isDegraded ? "poor" : "";
  const ago = (atMs: number): string => `${duration(Math.max(0, nowMs - atMs))} ago`;
  const time = (ms: number, isMeasured: boolean): HTMLElement =>
    element("td", { class: "n" }, milliseconds(isMeasured && downReason === undefined ? ms : null));
  return element(
    "tr",
    {},
    element("td", {}, name),
    element("td", { class: tone }, member.isAvoided ? `${state}, avoided` : state),
    element("td", { title: clockTime(stateSinceMs) }, ago(stateSinceMs)),
    element(
      "td",
      { class: "last-error" },
      lastError?.message ?? "–",
      lastError && element("span", { class: "quiet" }, ` ${ago(lastError.atMs)}`),
    ),
    time(member.currentLatencyMs, member.isMeasured),
    time(member.currentProcessingMs, member.isProcessingMeasured),
    element("td", { class: "n" }, count(member.currentQueueDepth)),
  );
}
