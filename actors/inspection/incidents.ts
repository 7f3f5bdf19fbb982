import type { Clock, Log } from "../../base/api/actor/ports.ts";
import type { Incident } from "../../base/api/services/incident-api.ts";
import { setNewest } from "../../base/coordination/primitives/bounded-map.ts";
import { isAtOrBelow, withTreeName } from "../../base/coordination/topology/address.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import { wallOffsetMs } from "../../base/platform/clock.ts";
import { withDates } from "../../base/platform/dates.ts";

/** Incidents kept for `inspect`. */
const KEPT = 5000;
/** Addresses whose owner is known to have left. Beyond this, the oldest is dropped. */
const MAX_LEFT = 10_000;

/** Incidents in an inspection. */
const INSPECTED = 20;

/** Of a list that is newest first, the latest incidents of an address and of everything below it. */
export function incidentsBelow(
  topology: Topology,
  address: string,
  incidents: readonly Incident[],
): Incident[] {
  // A slash in a key is only text.
  const isName = address.includes(":");
  const isWithin = (actor: string): boolean =>
    actor === address || (!isName && isAtOrBelow(topology, actor, address));
  const isMeant = ({ subject, parents }: Incident): boolean =>
    address === "orchestrator" || isWithin(subject) || parents?.some(isWithin) === true;
  return incidents.filter(isMeant).slice(0, INSPECTED);
}

/**
 * Failures and their supervisors' decisions. Each is logged, listed and emitted to listeners. They are added with a time of
 * the mesh clock, and are listed and emitted with a date.
 */
export class Incidents {
  readonly #topology: Topology;
  readonly #log: Log;
  readonly #clock: Clock;
  readonly #notify: (incident: Incident) => void;
  #incidents: Incident[] = [];
  /** The total number of incidents so far. */
  count = 0;
  /** By address: {@link count} when its last owner left. */
  readonly #countsAtLeave = new Map<string, number>();

  constructor(topology: Topology, log: Log, clock: Clock, tell: (incident: Incident) => void) {
    this.#clock = clock;
    this.#topology = topology;
    this.#log = log;
    this.#notify = tell;
  }

  add(incident: Incident): void {
    this.#incidents.push(incident);
    this.count++;
    if (this.#incidents.length > KEPT * 1.25) this.#incidents = this.#incidents.slice(-KEPT);
    this.#write(incident);
    this.#notify(withDates(this.#clock, incident, "atMs"));
  }

  /** Adds an incident that has no failure class, and whose decision applies at once. */
  raise(atMs: number, subject: string, decision: Incident["decision"], error: string): void {
    this.add({ atMs, subject, error, decision, delayMs: 0 });
  }

  /** Newest first. */
  list(): readonly Incident[] {
    const kept = this.#incidents.slice(-KEPT).reverse();
    return wallOffsetMs(this.#clock) === 0
      ? kept
      : kept.map((each) => withDates(this.#clock, each, "atMs"));
  }

  /** Up to `most` incidents after the first `count`, oldest first, by the mesh clock, and the next `count`. */
  since(count: number, most: number): { readonly incidents: Incident[]; readonly count: number } {
    const gone = this.count - this.#incidents.length;
    const from = Math.max(0, count - gone);
    const incidents = this.#incidents.slice(from, from + most);
    return { incidents, count: gone + from + incidents.length };
  }

  /** The incidents of an address's present owner and of everything below it, newest first. */
  of(address: string): readonly Incident[] {
    const earlier = this.#countsAtLeave.get(withTreeName(this.#topology, address)) ?? 0;
    return incidentsBelow(this.#topology, address, this.list().slice(0, this.count - earlier));
  }

  /** Notes that an agent or cluster has left. Its incidents stay in the list, but are not those of its address's next owner. */
  noteLeft(address: string): void {
    if (this.count > 0) setNewest(this.#countsAtLeave, address, this.count, MAX_LEFT);
  }

  #write(incident: Incident): void {
    const { subject, error, decision, delayMs, exception } = incident;
    const fields = { subject, decision, delayMs, error, ...(exception && { exception }) };
    if (decision === "continue")
      this.#log.error(fields, `${subject}: unhandled error in agent code`);
    else this.#log.warn(fields, `${subject}: ${decision}`);
  }
}
