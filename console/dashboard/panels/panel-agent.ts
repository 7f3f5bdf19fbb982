/** The panel of one agent: its `inspect` result, refreshed while the panel is open. */

import { byId, element, fill, link, note, reveal } from "../dom.ts";
import { regionsAbove } from "../layout.ts";
import { isStale } from "../link-state.ts";
import type { DashboardSession } from "../session.ts";
import { count, frozenNote, milliseconds, share, signedMilliseconds } from "../words.ts";
import { type AvoidedRoute, showActions } from "./agent-actions.ts";
import { type AgentDetails, detailsOf } from "./agent-details.ts";
import { type RegionPage, regionDetails } from "./region-details.ts";

const REFRESH_MS = 1_000;

/** The fields of an inspection that the page reads. */
interface Inspection {
  readonly address: string;
  readonly named?: AgentDetails & {
    readonly active: boolean;
    readonly stored?: {
      readonly version: number;
      readonly stateBytes: number;
      readonly dueMs?: number;
    };
  };
  readonly kind: string;
  /** The freezes that pause it; absent if there are none. */
  readonly frozen?: readonly unknown[];
  /** Of a cluster's or sector's agents that are up; absent if none is frozen. */
  readonly upAgents?: { readonly frozen: number; readonly running: number };
  readonly health?: {
    readonly downReason?: string;
    readonly probeStatus?: number;
    readonly lastError?: { readonly message: string };
  };
  readonly clock?: { readonly offsetMs: number; readonly boundMs: number };
  readonly worker: string;
  readonly cluster?: {
    readonly agentCount: number;
    readonly activeCount: number;
    readonly meanImpedance: number;
    readonly slowestAgent: string | null;
  };
  readonly sector?: {
    readonly totalAgents: number;
    readonly activeAgents: number;
    readonly meanImpedance: number;
    readonly sickestCluster: string | null;
  };
  readonly impedance: {
    readonly agentClass: string;
    readonly sectorId: string;
    readonly clusterId: string;
    readonly isUnclassified?: true;
    readonly isMeasured?: boolean;
    readonly isProcessingMeasured?: boolean;
    readonly currentLatencyMs: number;
    readonly currentProcessingMs: number;
    readonly impedanceScore: number;
    readonly reliabilityScore: number;
    readonly driftCoefficient: number;
    readonly operationalState: string;
    readonly isUnprobed?: true;
    readonly containerState?: string;
    readonly capabilities: readonly string[];
  };
  readonly restarts: number;
  readonly generation: number;
  readonly handled: number;
  readonly failed: number;
  readonly current?: {
    readonly sequence: number;
    readonly sinceMs: number;
    readonly waitsOn: readonly string[];
  };
  readonly queue: { readonly depth: number; readonly bytes: number };
  readonly incidents: readonly { readonly error: string; readonly decision: string }[];
  readonly state: {
    readonly value?: string;
    readonly isStored?: true;
    readonly unavailable?: string;
  };
  readonly isVacant?: true;
}

/** Returns a function that shows an agent, a cluster or a sector in place of the previous one, and focuses the panel. */
export function agentPanel(
  session: DashboardSession,
  page: RegionPage,
  onClose: () => void,
): (address: string) => void {
  const panel = byId("agent-panel");
  /** Undefined while the panel is closed. */
  let shown: string | undefined;
  /** Gets the focus back when the panel closes. */
  let opener: HTMLElement | null = null;
  let timer = 0;
  /** Numbers the refreshes, so that a late answer to an older one is dropped. */
  let latest = 0;
  /** The panel has been opened, and has no content yet. */
  let isNew = false;

  function close(): void {
    shown = undefined;
    latest++;
    clearTimeout(timer);
    panel.hidden = true;
    (opener?.isConnected && opener !== document.body ? opener : byId("cells")).focus();
    onClose();
  }

  function showInstead(notice: HTMLElement): void {
    byId("agent-actions").hidden = true;
    fill(byId("agent-up"));
    fill(byId("agent"), notice);
  }

  async function refresh(): Promise<void> {
    clearTimeout(timer);
    const address = shown;
    if (address === undefined || document.hidden) return;
    if (isStale()) {
      timer = window.setTimeout(refresh, REFRESH_MS);
      return;
    }
    const mine = ++latest;
    try {
      const [found, { routes }] = await Promise.all([
        session.look<Inspection>("inspect", { address }),
        session.look<{ routes: readonly AvoidedRoute[] }>("route"),
      ]);
      const isRegion = (found.cluster ?? found.sector) !== undefined && !isAgent(found);
      const details = isRegion ? await regionDetails(session, found.address, page) : [];
      if (mine !== latest) return;
      // A cell of the map stands for the named agent that is in it now; the panel stays with that agent.
      shown = found.named === undefined ? address : found.address;
      byId("agent-title").textContent = shown;
      fill(byId("agent-up"), ...regionsOf(found, page).map((region) => link(region, page.open)));
      if (found.isVacant) {
        fill(byId("agent"), note("empty", "This place is vacant."));
        byId("agent-actions").hidden = true;
      } else {
        fill(byId("agent"), ...routingNotes(shown, found, routes), ...contentOf(found, details));
        showActions(session, shown, isRegion, routes, refresh);
      }
      // With its content it may reach beyond the screen. The focus shows that the user has not moved on.
      if (isNew && document.activeElement === panel && found.named === undefined) reveal(panel);
      isNew = false;
    } catch (error) {
      if (mine !== latest) return;
      showInstead(note("bad", (error as Error).message));
    }
    timer = window.setTimeout(refresh, REFRESH_MS);
  }

  byId("agent-close").addEventListener("click", close);
  panel.addEventListener("keydown", ({ key }) => key === "Escape" && close());
  document.addEventListener("visibilitychange", refresh);
  return (address) => {
    shown = address;
    isNew = true;
    if (!panel.contains(document.activeElement))
      opener = document.activeElement as HTMLElement | null;
    // Nothing of the previous address may stay under the new title, least of all its buttons.
    showInstead(note("empty", "Loading…"));
    byId("agent-title").textContent = address;
    panel.hidden = false;
    panel.focus({ preventScroll: true });
    reveal(panel);
    void refresh();
  };
}

function isAgent({ kind }: Inspection): boolean {
  return kind === "agent" || kind === "spawned";
}

/** The sector and cluster above it. A named agent has them only while it is in memory. */
function regionsOf({ address, named, impedance }: Inspection, { size }: RegionPage): string[] {
  if (named === undefined) return regionsAbove(size, address);
  return named.active ? [impedance.sectorId, impedance.clusterId].filter(Boolean) : [];
}

/** One line for each routing entry that covers the address: its own, its cluster's, its sector's or its class's. */
function routingNotes(
  address: string,
  { kind, impedance }: Inspection,
  routes: readonly AvoidedRoute[],
): HTMLElement[] {
  const covers = ({ target }: AvoidedRoute): boolean =>
    (target.includes(":") ? address === target : `${address}/`.startsWith(`${target}/`)) ||
    target === impedance.sectorId ||
    (kind === "agent" && target === impedance.agentClass);
  return routes.filter(covers).map(({ target, capability, reason }) => {
    const scope = target === address ? "" : ` with all of ${target}`;
    const only = capability === undefined ? "" : ` for ${capability}`;
    return note("notice", `Routed around${scope}${only}${reason ? `: ${reason}` : ""}`);
  });
}

function contentOf(found: Inspection, details: readonly HTMLElement[]): HTMLElement[] {
  const { state, incidents, named } = found;
  const list = element("dl", {});
  for (const [name, value] of isAgent(found) ? agentFacts(found) : groupFacts(found)) {
    list.append(element("dt", {}, name), element("dd", {}, value));
  }
  const parts: HTMLElement[] = [list, ...details];
  if (isAgent(found)) {
    const own = state.value ?? `unavailable: ${state.unavailable ?? "unknown"}`;
    const printed = element("pre", { "aria-label": "Its own state", tabindex: "0" }, own);
    if (state.isStored) parts.push(element("h3", {}, "Stored state"));
    // A named agent's data matters more than its measurements.
    if (named === undefined) parts.push(printed);
    else parts.unshift(printed, ...detailsOf(named), element("h3", {}, "Runtime"));
  }
  // The details of a region have the errors with their agents.
  for (const { error, decision } of details.length > 0 ? [] : incidents.slice(0, 3)) {
    const [first] = error.split("\n");
    parts.push(note("caption", `${first} → ${decision}`));
  }
  return parts;
}

/** A cluster or a sector is described by its agents, not by the row of its lead or coordinator. */
function groupFacts({ worker, cluster, sector, frozen, upAgents }: Inspection): string[][] {
  const group = cluster ?? sector;
  if (group === undefined) return [["worker", worker]];
  const active = cluster?.activeCount ?? sector?.activeAgents;
  const total = cluster?.agentCount ?? sector?.totalAgents;
  const agents =
    frozen === undefined
      ? `${count(upAgents?.running ?? active)} of ${count(total)} active${frozenNote(upAgents?.frozen)}`
      : `${count(active)} of ${count(total)} frozen`;
  return [
    ...(frozen === undefined ? [] : [["state", "frozen"]]),
    ["worker", worker],
    ["agents", agents],
    ["mean impedance", `${count(group.meanImpedance)} of 1,000`],
    ["slowest", (cluster === undefined ? sector?.sickestCluster : cluster.slowestAgent) ?? "–"],
  ];
}

/** An agent that is down stays so after a thaw, so its state says both. */
function stateOf({ impedance, frozen }: Inspection): string {
  const { isUnprobed, containerState = "unknown", operationalState } = impedance;
  const state = isUnprobed ? containerState : operationalState;
  if (frozen === undefined) return state;
  return state === "active" ? "frozen" : `frozen, ${state}`;
}

function agentFacts(found: Inspection): string[][] {
  const { impedance, current, queue, named, clock } = found;
  if (named?.active === false) {
    const { version, stateBytes, dueMs } = named.stored ?? {};
    return [
      ["state", "unloaded; its next call activates it"],
      ["stored", `version ${version}, ${count(stateBytes)} bytes`],
      ["next scheduled call", dueMs === undefined ? "none" : new Date(dueMs).toLocaleString()],
    ];
  }
  const now =
    current === undefined
      ? "idle"
      : `message ${current.sequence}, for ${milliseconds(current.sinceMs)}`;
  const { downReason, lastError, probeStatus } = found.health ?? {};
  const offset = clock && `${signedMilliseconds(clock.offsetMs)} ± ${milliseconds(clock.boundMs)}`;
  return [
    ["state", stateOf(found)],
    ...(downReason === undefined ? [] : [["down", downReason]]),
    ...(lastError === undefined ? [] : [["last error", lastError.message]]),
    ...(probeStatus === undefined ? [] : [["probe status", `${probeStatus}`]]),
    ["class", impedance.isUnclassified ? "–" : impedance.agentClass],
    ["worker", found.worker],
    ["now", now],
    ["waits on", current?.waitsOn.join(" → ") || "nothing"],
    ["impedance", `${count(impedance.impedanceScore)} of 1,000`],
    ["latency", milliseconds(impedance.isMeasured === false ? null : impedance.currentLatencyMs)],
    [
      "processing",
      milliseconds(impedance.isProcessingMeasured === false ? null : impedance.currentProcessingMs),
    ],
    ["reliability", share(impedance.reliabilityScore)],
    ["drift", impedance.driftCoefficient.toFixed(2)],
    ...(offset === undefined ? [] : [["clock offset", offset]]),
    ["queue", `${count(queue.depth)} messages, ${count(queue.bytes)} bytes`],
    ["handled", `${count(found.handled)}, ${count(found.failed)} failed`],
    ["restarts", `${count(found.restarts)}, incarnation ${count(found.generation)}`],
    ["capabilities", impedance.capabilities.join(", ") || "none"],
  ];
}
