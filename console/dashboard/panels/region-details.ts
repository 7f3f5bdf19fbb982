/** What the panel of a sector or cluster shows: its breakers and freezes, its failing agents, and its clusters. */
import { element, link, note } from "../dom.ts";
import { clustersIn, type MeshSize } from "../layout.ts";
import type { DashboardSession } from "../session.ts";
import { count } from "../words.ts";

const MAX_FAILING = 10;
/** An agent that is up counts as failing for this long after an error, ms. */
const RECENT_MS = 5 * 60_000;

/** A row of the command `agents`. */
interface Member {
  readonly agentId: string;
  readonly operationalState: string;
  readonly downReason?: string;
  readonly isUnprobed?: true;
  readonly lastError?: { readonly atMs: number; readonly message: string };
}

/** A freeze, breaker or route in the result of `status` for a sector or cluster. */
interface Barrier {
  readonly state: string;
  readonly what: string;
}

/** An agent that needs attention, in the same result. */
interface Concern {
  readonly address: string;
  readonly problem: string;
  readonly what: string;
}

/** The fields of the result of `status` that the panel reads. */
interface RegionStatus {
  readonly barriers: readonly Barrier[];
  readonly concerns?: readonly Concern[];
}

/** What the details need of the page. */
export interface RegionPage {
  readonly size: MeshSize;
  /** Reads the mesh's clock. */
  nowMs(): number;
  /** Opens the panel of another address. */
  open(address: string): void;
}

/** Reads the details of a region. Rejects as its commands do. */
export async function regionDetails(
  session: DashboardSession,
  address: string,
  page: RegionPage,
): Promise<HTMLElement[]> {
  const [{ barriers, concerns = [] }, worst] = await Promise.all([
    session.look<RegionStatus>("status", { target: address }),
    session.look<Member[]>("agents", { within: address, worst: true, limit: MAX_FAILING + 1 }),
  ]);
  const failed = worst.filter(
    ({ downReason, isUnprobed, lastError }) =>
      (downReason !== undefined && !isUnprobed) ||
      (lastError !== undefined && page.nowMs() - lastError.atMs < RECENT_MS),
  );
  // A stuck agent is neither down nor has an error, so only the status knows of it.
  const stuck = concerns.filter(({ problem }) => problem === "stuck");
  const failing = [
    ...stuck.map(({ address, what }) =>
      failingRow(address, element("span", { class: "bad" }, "stuck"), what, page),
    ),
    ...failed
      .filter(({ agentId }) => !stuck.some(({ address }) => address === agentId))
      .map((member) => memberRow(member, page)),
  ];
  const breakers = barriers.filter(({ state }) => state === "OPEN" || state === "HALF_OPEN");
  const freezes = barriers.filter(({ state }) => state === "FROZEN");
  const clusters = clustersIn(page.size, address).map((name) => link(name, page.open));
  const rows = failing.slice(0, MAX_FAILING);
  const cut = failing.length > MAX_FAILING ? ` (the worst ${count(MAX_FAILING)})` : "";
  return [
    ...freezes.map(({ what }) => note("notice", what)),
    element("h3", {}, "Breaker"),
    ...(breakers.length === 0
      ? [note("quiet", "closed")]
      : breakers.map(({ state, what }) => note(state === "OPEN" ? "bad" : "poor", what))),
    element("h3", {}, `Failing agents${cut}`),
    rows.length === 0 ? note("quiet", "none") : element("ul", { class: "list" }, ...rows),
    ...(clusters.length === 0
      ? []
      : [element("h3", {}, "Clusters"), element("nav", { class: "places" }, ...clusters)]),
  ];
}

function memberRow(member: Member, page: RegionPage): HTMLElement {
  const { agentId, downReason, operationalState, lastError } = member;
  const state = element("span", { class: downReason ? "bad" : "" }, downReason ?? operationalState);
  return failingRow(agentId, state, lastError?.message, page);
}

function failingRow(
  address: string,
  state: HTMLElement,
  evidence: string | undefined,
  page: RegionPage,
): HTMLElement {
  return element(
    "li",
    { "data-key": address },
    element("div", { class: "row" }, link(address, page.open), state),
    evidence === undefined ? undefined : note("caption what", evidence),
  );
}
