/** The devices and services by name, the worst first. The panel stays hidden on a mesh that has none. */
import { byId, element, fill, note } from "../dom.ts";
import { type DashboardSession, poll } from "../session.ts";
import { table } from "../tables.ts";
import { clockTime, count, duration, milliseconds } from "../words.ts";
import { type Outage, outageStrip, STRIP_MS } from "./outage-strip.ts";

const REFRESH_MS = 2_000;
/** While there is no fleet, only one refresh in this many asks for it, because that scans all agents. */
const IDLE_REFRESHES = 5;
const MAX_LISTED = 200;
/** While no state changes, the outages are read at one refresh in this many. */
const OUTAGE_REFRESHES = 15;
const MAX_OUTAGES = 10_000;
const FIGURES = ["latency", "processing", "queue"];

/** A row of the `agents` command. */
interface Member {
  readonly agentId: string;
  readonly operationalState: string;
  readonly downReason?: string;
  readonly stateSinceMs: number;
  readonly lastError?: { readonly message: string; readonly atMs: number };
  readonly probeStatus?: number;
  readonly isUnprobed?: true;
  readonly closesAtOnce?: true;
  readonly containerState?: "starting" | "stopped";
  readonly lastRestart?: { readonly atMs: number };
  readonly isGivenUp?: true;
  readonly isAvoided: boolean;
  readonly isFrozen?: true;
  readonly isMeasured: boolean;
  readonly isProcessingMeasured: boolean;
  readonly currentLatencyMs: number;
  readonly currentProcessingMs: number;
  readonly currentQueueDepth: number;
}

/** The result of the `outages` command. */
interface OutageReport {
  readonly outages: readonly Outage[];
  readonly total: number;
  readonly nowMs: number;
}

/** The strip of a member; undefined for one that is no service. */
type StripOf = (name: string) => SVGElement | undefined;

/** Gives the fleet the place of the kinds and the map. The panels of operations appear with the first operation. */
export function showOnlyFleet(): void {
  document.body.classList.add("only-fleet");
  byId("map-page").hidden = true;
  document.querySelector(".skip")?.setAttribute("href", "#fleet");
}

/** Lists the fleet while the page is visible. `open` shows the agent panel of a member, and `nowMs` is the feed's clock. The members of `serviceKinds` get a strip of their outages. */
export function openFleet(
  session: DashboardSession,
  open: (address: string) => void,
  nowMs: () => number,
  serviceKinds: readonly string[],
): void {
  const target = byId("fleet");
  const section = target.closest("section") as HTMLElement;
  let refreshes = 0;
  const readStrips = serviceKinds.length > 0 ? stripReader(session, serviceKinds) : undefined;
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
      const [stripOf, caption] = (await readStrips?.(members)) ?? [];
      show(target, members, nowMs(), stripOf, caption);
    } catch (error) {
      fill(target, note("bad", (error as Error).message));
    }
  });
}

/** Returns a function that reads the outages if they may have changed, and gives the strips and their caption. */
function stripReader(
  session: DashboardSession,
  kinds: readonly string[],
): (members: readonly Member[]) => Promise<[StripOf | undefined, HTMLElement]> {
  let report: OutageReport | undefined;
  let lastStates = "";
  let refreshes = 0;
  return async (members) => {
    const states = `${members.map((each) => `${each.agentId} ${each.downReason} ${each.lastRestart?.atMs}`).sort()}`;
    try {
      if (report === undefined || states !== lastStates || ++refreshes % OUTAGE_REFRESHES === 0)
        report = await session.look<OutageReport>("outages", {
          since: `${STRIP_MS}ms`,
          limit: MAX_OUTAGES,
        });
    } catch (error) {
      // The list itself needs no store, and matters most when that is down.
      return [undefined, note("bad", `The outages are unknown: ${(error as Error).message}`)];
    }
    lastStates = states;
    const { outages, total, nowMs } = report;
    const stripOf: StripOf = (name) =>
      kinds.some((kind) => name.startsWith(`${kind}:`))
        ? outageStrip(
            outages.filter(({ service }) => service === name),
            nowMs,
          )
        : undefined;
    const cut =
      total > outages.length
        ? ` Only the newest ${count(outages.length)} of ${count(total)} are drawn.`
        : "";
    return [
      stripOf,
      note(
        "caption",
        `Red bars are outages, amber ones maintenance, and blue ticks restarts.${cut}`,
      ),
    ];
  };
}

function show(
  target: HTMLElement,
  members: readonly Member[],
  nowMs: number,
  stripOf: StripOf | undefined,
  caption: HTMLElement | undefined,
): void {
  const isCut = members.length > MAX_LISTED;
  const listed = members.slice(0, MAX_LISTED);
  const known = listed.filter(({ isUnprobed }) => !isUnprobed);
  const down = known.filter(({ downReason }) => downReason !== undefined).length;
  const stopped = listed.filter(({ containerState }) => containerState === "stopped").length;
  byId("fleet-title").textContent = isCut
    ? `Fleet (the worst ${count(MAX_LISTED)}, of which ${count(down)} down)`
    : `Fleet (${count(known.length - down)} of ${count(listed.length - stopped)} up)`;
  const rows = listed.map((member) => row(member, nowMs, stripOf));
  const words = ["name", "state", "since", ...(stripOf ? ["last 24 hours"] : []), "last error"];
  fill(target, table([...words, ...FIGURES], rows, words.length), caption);
}

function row(member: Member, nowMs: number, stripOf: StripOf | undefined): HTMLElement {
  const { agentId, downReason, operationalState, stateSinceMs, lastError } = member;
  const name = element("button", { type: "button", "data-address": agentId }, agentId);
  const isDegraded = operationalState === "degraded";
  const state = downReason ?? (member.isFrozen ? "frozen" : isDegraded ? "degraded" : "up");
  const { probeStatus, isGivenUp, isAvoided } = member;
  const isDown = downReason !== undefined && !member.isUnprobed;
  const tone = isDown ? "bad" : isDegraded || probeStatus !== undefined ? "poor" : "";
  const remarks = [
    probeStatus && `probe ${probeStatus}`,
    member.closesAtOnce && "closes at once",
    isGivenUp && "given up",
    isAvoided && "avoided",
  ];
  const ago = (atMs: number): string => `${duration(Math.max(0, nowMs - atMs))} ago`;
  const time = (ms: number, isMeasured: boolean): HTMLElement =>
    element("td", { class: "n" }, milliseconds(isMeasured && downReason === undefined ? ms : null));
  return element(
    "tr",
    { "data-key": agentId },
    element("td", {}, name),
    element("td", { class: tone }, [state, ...remarks].filter(Boolean).join(", ")),
    element("td", { title: clockTime(stateSinceMs, nowMs) }, ago(stateSinceMs)),
    stripOf && element("td", { class: "history" }, stripOf(agentId)),
    element(
      "td",
      { class: lastError ? "last-error" : "last-error none" },
      lastError?.message ?? "–",
      lastError && element("span", { class: "quiet" }, ` ${ago(lastError.atMs)}`),
    ),
    time(member.currentLatencyMs, member.isMeasured),
    time(member.currentProcessingMs, member.isProcessingMeasured),
    element("td", { class: "n" }, count(member.currentQueueDepth)),
  );
}
