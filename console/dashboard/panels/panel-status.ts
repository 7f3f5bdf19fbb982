/** The status summary and the worker table. */
import { byId, element, fill, note } from "../dom.ts";
import type { Status, Worker } from "../model.ts";
import { table } from "../tables.ts";
import type { FeedHealth } from "../wire.ts";
import { count, duration, frozenNote, share } from "../words.ts";

/** The style of each grade of `health`. */
const TONES = { ok: "", attention: "poor", critical: "bad" } as const;

/** Shows a status as of `nowMs` on the mesh's clock, in the colours of `health`, which is undefined until its first check. */
export function showStatus(status: Status, health: FeedHealth | undefined, nowMs: number): void {
  const toneOf = (...checks: readonly string[]): string =>
    TONES[worstOf(health?.filter(({ name }) => checks.includes(name)) ?? [])];
  const { agents, sectors, lastCascadeMs } = status;
  const { running = agents.active, frozen: paused } = status.upAgents ?? {};
  const active = agents.total === 0 ? 1 : running / agents.total;
  byId("uptime").textContent = `up ${duration(status.uptimeMs)}`;
  fill(
    byId("status"),
    health && fact("Health", worstOf(health), TONES[worstOf(health)] || "good"),
    fact(
      "Agents",
      agents.total === 0
        ? "none active"
        : `${count(running)} / ${count(agents.total)} active (${share(active)})${frozenNote(paused)}`,
      toneOf("mesh", "churn", "devices and services"),
    ),
    ...childFacts(status),
    ...Object.entries(status.kinds ?? {}).map(([kind, { active: loaded, offline, stored }]) =>
      offline !== undefined
        ? fact(`${kind}:*`, `${count(loaded)} online, ${count(offline)} offline`)
        : stored === null
          ? fact(`${kind}:*`, `${count(loaded)} active, store does not answer`, "bad")
          : fact(`${kind}:*`, `${count(loaded)} active, ${count(stored)} stored`),
    ),
    fact(
      "Sectors",
      `${count(sectors.healthy)}/${count(sectors.total)} healthy`,
      sectors.healthy === sectors.total ? "" : toneOf("mesh") || "poor",
    ),
    fact("Mean Impedance", `${count(status.meanImpedance)}ms`),
    fact(
      "Conflicts (last hour)",
      count(status.conflictsLastHour),
      toneOf("conflict trend", "unresolved conflicts"),
    ),
    fact("Mode", status.mode, toneOf("mesh") || (status.mode === "FULL" ? "good" : "poor")),
    fact("Last cascade", lastCascadeMs === null ? "never" : `${duration(lastCascadeMs)} ago`),
    ...waitingFacts(status, nowMs),
    ...(status.frozen ?? []).map(({ scope, agents: standing }) =>
      fact("FROZEN", `${scope}, ${count(standing)} agents`, "poor"),
    ),
    ...Object.entries(status.openCircuits ?? {})
      .filter(([, open]) => open > 0)
      .map(([level, open]) =>
        fact("Circuits not closed", `${count(open)} ${level}`, toneOf("breakers") || "poor"),
      ),
    ...eventFacts(status, toneOf("events")),
    ...nodeFacts(status, toneOf("nodes")),
    ...threatFacts(status),
    fact("In flight", count(status.messages.inFlight)),
    fact("Lost", count(status.lost), status.lost === 0 ? "" : "bad"),
  );
  const findings = (["critical", "attention"] as const).flatMap(
    (wanted) => health?.filter(({ grade }) => grade === wanted) ?? [],
  );
  fill(
    byId("health"),
    ...findings.map(({ name, grade, found }) =>
      note("caption", element("b", { class: TONES[grade] }, name), ` ${found}`),
    ),
  );
  const elsewhere = (status.nodes?.nodes ?? []).flatMap(({ name, workers = [] }) =>
    workers.map((worker) => ({ ...worker, name: `${name}/${worker.name}` })),
  );
  showWorkers([...status.workerDetails, ...elsewhere]);
}

function worstOf(findings: FeedHealth): keyof typeof TONES {
  if (findings.some(({ grade }) => grade === "critical")) return "critical";
  return findings.length > 0 ? "attention" : "ok";
}

function childFacts({ children, upChildren }: Status): HTMLElement[] {
  if (children === undefined) return [];
  const { total, active, quarantined } = children;
  const counts = `${count(upChildren?.running ?? active)} / ${count(total)} active${frozenNote(upChildren?.frozen)}`;
  if (quarantined === 0) return [fact("Children", counts)];
  return [fact("Children", `${counts}, ${count(quarantined)} quarantined`, "poor")];
}

function waitingFacts({ waitingOperations: waiting }: Status, nowMs: number): HTMLElement[] {
  if (waiting === undefined) return [];
  const left = duration(Math.max(0, waiting.next.arrivalMs - nowMs));
  return [fact("Waiting operations", `${count(waiting.count)}, next in ${left}`)];
}

/** Empty while no event waits. A listener's error is among the findings of `health`. */
function eventFacts({ events }: Status, tone: string): HTMLElement[] {
  if (events === undefined) return [];
  const { waiting, oldest, hasListener } = events;
  return [
    fact("Events waiting", `${count(waiting)}${hasListener ? "" : ", no listener"}`, tone),
    fact("Oldest event", `${oldest.name} of ${oldest.agent}, ${duration(oldest.ageMs)}`, tone),
  ];
}

/** The nodes of the mesh and their problems; empty for a single process. */
function nodeFacts({ nodes }: Status, tone: string): HTMLElement[] {
  if (nodes === undefined) return [];
  const missed = [
    ...nodes.nodes
      .filter(({ silentMs }) => silentMs !== undefined)
      .map(({ name, silentMs = 0 }) => `${name} has not answered for ${duration(silentMs)}`),
    ...nodes.lost.filter(({ isTakenOver }) => !isTakenOver).map(({ name }) => `${name} is lost`),
    ...(nodes.unhosted > 0 ? [`no node runs ${count(nodes.unhosted)} sectors`] : []),
    ...(nodes.connected
      ? []
      : [`no ${nodes.messaging === "postgres" ? "database" : "NATS server"} answers`]),
  ];
  const all = nodes.nodes.map(({ name }) => name).join(", ");
  return [fact("Nodes", [all, ...missed].join("; "), tone)];
}

/** The open threats and their effects; empty when none is open. */
function threatFacts({ threats }: Status): HTMLElement[] {
  if (threats === undefined || threats.open === 0) return [];
  const what = [
    `${count(threats.open)} open`,
    ...(threats.held ? ["frozen until lifted at the console"] : []),
    ...(threats.weightsLocked ? ["impedance weights locked"] : []),
    ...(threats.suspended.length > 0 ? [`suspended: ${threats.suspended.join(", ")}`] : []),
  ];
  return [fact("THREATS", what.join("; "), "bad")];
}

function showWorkers(workers: readonly Worker[]): void {
  const rows = workers.map((worker) => {
    const isUnhealthy = worker.state !== "running" && worker.state !== "parked";
    const at = worker.current === undefined ? {} : { title: worker.current.address };
    return element(
      "tr",
      at,
      element("td", { class: "mono" }, worker.name),
      element("td", isUnhealthy ? { class: "bad" } : {}, worker.state),
      element("td", { class: "n" }, count(worker.agents)),
      element("td", { class: "n" }, count(worker.restarts)),
    );
  });
  fill(byId("workers"), table(["worker", "state", "agents", "restarts"], rows, 2));
}

function fact(name: string, value: string, tone = ""): HTMLElement {
  const shown = element("dd", tone === "" ? {} : { class: tone }, value);
  return element("div", {}, element("dt", {}, name), shown);
}
