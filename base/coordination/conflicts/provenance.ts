/**
 * Chooses the better-supported of two values for the same fact, for the PROVENANCE_TRACE strategy. The first of these
 * criteria that differs decides:
 *
 *   1. more independent sources: distinct traced origins, and agents that hold the value independently
 *   2. more reliable sources, by more than 0.05 of the registry's reliability
 *   3. nearer: fewer messages between the origin and the conflict
 *   4. fresher: the later origin
 *
 * Criteria 2 to 4 apply only if both values were traced to an origin, so missing data never decides.
 */

/** What is known about a value's origin. */
export interface Provenance {
  /** Origins and holders, each once. */
  readonly sources: readonly string[];
  /** Whether an origin was found; false if the trace was missing or partly overwritten. */
  readonly traced: boolean;
  /** Mean reliability of the sources that are agents, 0 to 1. */
  readonly reliability: number;
  /** Messages from the nearest origin to the conflict. */
  readonly hops: number;
  /** When the freshest origin was sent, ms of the mesh's clock. */
  readonly originMs: number;
}

/** A difference in reliability must exceed this to decide. */
const RELIABLE_BY = 0.05;

/** The preferred value and the reason. */
export interface Preference {
  readonly preferred: "expected" | "received";
  readonly because: string;
}

/** Applies the criteria; undefined if none of them decides. */
export function preferStronger(expected: Provenance, received: Provenance): Preference | undefined {
  /** `lead` is above 0 if the expected value wins. */
  const prefer = (lead: number, reason: string, show: (of: Provenance) => unknown): Preference => {
    const [winner, loser] = lead > 0 ? [expected, received] : [received, expected];
    const because = `${reason}: ${show(winner)} against ${show(loser)}`;
    return { preferred: lead > 0 ? "expected" : "received", because };
  };
  const sources = expected.sources.length - received.sources.length;
  if (sources !== 0) return prefer(sources, "more independent sources", (of) => of.sources.length);
  if (!expected.traced || !received.traced) return undefined;
  const reliability = expected.reliability - received.reliability;
  if (Math.abs(reliability) > RELIABLE_BY)
    return prefer(reliability, "more reliable sources", (of) => of.reliability.toFixed(2));
  const hops = received.hops - expected.hops;
  if (hops !== 0) return prefer(hops, "nearer origin", (of) => of.hops);
  const freshMs = expected.originMs - received.originMs;
  if (freshMs === 0) return undefined;
  return prefer(freshMs, "fresher origin", (of) => new Date(of.originMs).toISOString());
}
