/** The dashboard's event stream: what the mesh reports, as short lines, with repeats merged. */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { type FeedEvent, KEPT_PER_KIND } from "../dashboard/wire.ts";
import { incidentReport, type NameOf, type Report, reportOf } from "./event-reports.ts";

/** Equal events within this time of the first become one event with a count, ms. */
const MERGE_MS = 5_000;
const MAX_DETAIL_CHARACTERS = 300;

interface Entry {
  event: FeedEvent;
  /** The log's version when the event last changed. */
  version: number;
}

/** Begins with a mesh's recent events, and listens until {@link close}. It has no timer, so an idle mesh pays nothing for it. */
export class EventLog {
  /** Failures of agents and workers so far; what an operator killed is not counted. */
  failures = 0;
  /** Grows whenever an event is added or repeated. */
  version = 0;
  readonly #nowMs: () => number;
  /** By kind, oldest first. */
  readonly #entries = new Map<FeedEvent["kind"], Entry[]>();
  readonly #subscriptions: (() => void)[];

  constructor(mesh: Mesh, nowMs: () => number) {
    this.#nowMs = nowMs;
    const schedules = mesh.live.scheduleCounts().map(({ schedule }) => schedule);
    const nameOf: NameOf = (id) => schedules.find((name) => id.startsWith(`${name}@`)) ?? id;
    // A server may begin at any time, as that of the command `dashboard` does.
    const earlier = [
      ...mesh.live.recentEvents().map((event) => [event.atMs, reportOf(event, nameOf)] as const),
      ...mesh
        .incidents()
        .toReversed()
        .map((incident) => [incident.atMs, incidentReport(incident)] as const),
    ];
    for (const [atMs, report] of earlier.sort(([a], [b]) => a - b)) this.#add(report, atMs);
    this.#subscriptions = [
      mesh.live.watchEvents((event) => this.#add(reportOf(event, nameOf))),
      mesh.on("incident", (incident) => {
        const report = incidentReport(incident);
        if (report.severity === "failure") this.failures++;
        this.#add(report);
      }),
    ];
  }

  /** The events that were added or repeated after `version`; all that are kept for 0. */
  since(version: number): FeedEvent[] {
    return [...this.#entries.values()]
      .flat()
      .filter((entry) => entry.version > version)
      .map(({ event }) => event);
  }

  /** Stops listening. */
  close(): void {
    for (const unsubscribe of this.#subscriptions.splice(0)) unsubscribe();
  }

  #add(report: Report, atMs: number = this.#nowMs()): void {
    const version = ++this.version;
    const detail = firstLine(report.detail ?? "");
    const entries = getOrCreate(this.#entries, report.kind, () => []);
    // Only with the newest of its kind: "opened, closed, opened" must not end on "closed".
    const last = entries.at(-1);
    const isRepeat =
      last !== undefined &&
      report.kind !== "operation" &&
      report.kind !== "quorum" &&
      last.event.title === report.title &&
      last.event.detail === detail &&
      atMs - last.event.atMs < MERGE_MS;
    if (isRepeat) {
      const { event } = last;
      const isWidespread = event.isWidespread || event.subject !== report.subject;
      last.event = { ...event, count: event.count + 1, isWidespread };
      last.version = version;
      return;
    }
    const event = { ...report, detail, id: version, atMs, count: 1, isWidespread: false };
    if (entries.push({ event, version }) > KEPT_PER_KIND) entries.shift();
  }
}

/** Every role may read the feed, and a stack trace is for operators only. */
function firstLine(text: string): string {
  const [line] = text.slice(0, MAX_DETAIL_CHARACTERS + 1).split("\n", 1);
  return line.length > MAX_DETAIL_CHARACTERS ? `${line.slice(0, MAX_DETAIL_CHARACTERS)}…` : line;
}
