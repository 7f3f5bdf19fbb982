import type { Clock } from "../../../base/api/actor/ports.ts";
import { evictOldest } from "../../../base/coordination/primitives/bounded-map.ts";
import { withinMs } from "../../../base/platform/promises.ts";
import type { Scheduler } from "../../../base/platform/scheduler.ts";
import type { Enrolment } from "../../named/groups/kind-selections.ts";
import type { KeyRegistry } from "./key-registry.ts";

/** Names that are read from the store at a time. */
const PAGE = 5000;
/** Age at which a list is read again, ms. Until then, a device that has enrolled on another node has a row there. */
const MAX_AGE_MS = 5000;
/** How long a selection waits for the store if it has an earlier list, ms. */
const PATIENCE_MS = 100;
/** Forgotten names that are remembered for each kind. */
const MAX_FORGOTTEN = 10_000;

/** A kind's devices, and the state of the registry from before they were read. */
interface Listed extends Enrolment {
  readonly revoked: ReadonlySet<string>;
  readonly forgotten: ReadonlySet<string>;
  readonly mark: string | undefined;
  readonly enrolments: number;
  readonly atMs: number;
}

/** The dependencies of {@link cachedEnrolments}. */
export interface EnrolmentsPorts {
  readonly keys: KeyRegistry;
  /** Whether other nodes enrol devices too. */
  readonly isShared: boolean;
  readonly clock: Clock;
  readonly later: Scheduler;
}

/** The enrolled devices of each kind, for selections. They are cached, so that an operation reads only one record. */
export function cachedEnrolments({
  keys,
  isShared,
  clock,
  later,
}: EnrolmentsPorts): (kind: string) => Promise<Enrolment> {
  const lists = new Map<string, Listed>();
  const reads = new Map<string, Promise<Listed>>();

  async function read(kind: string, known: Listed | undefined): Promise<Listed> {
    const [enrolments, atMs] = [keys.enrolments, clock.nowMs()];
    const mark = await keys.changeMark();
    // Only an operator changes the state of a key, and that changes the mark.
    const unchanged = known?.mark === mark ? known : undefined;
    if (unchanged?.enrolments === enrolments && !(isShared && atMs - unchanged.atMs > MAX_AGE_MS))
      return unchanged;
    const [valid, revoked] = [new Set<string>(), new Set<string>()];
    const add = async (name: string): Promise<void> => {
      const isRevoked =
        unchanged?.revoked.has(name) ??
        (mark !== undefined && (await keys.get(name))?.state === "revoked");
      (isRevoked ? revoked : valid).add(name);
    };
    let page: readonly string[] = [];
    do {
      page = await keys.addresses(kind, page.at(-1), PAGE);
      await Promise.all(page.map(add));
    } while (page.length === PAGE);
    const forgotten = new Set<string>();
    for (const name of known ? [...known.forgotten, ...known.revoked, ...known.valid] : [])
      if (!valid.has(name) && !revoked.has(name)) evictOldest(forgotten.add(name), MAX_FORGOTTEN);
    const removed = new Set([...revoked, ...forgotten]);
    const listed = { valid, revoked, forgotten, removed, mark, enrolments, atMs };
    lists.set(kind, listed);
    return listed;
  }

  /** Rejects with MESH_STORE, unless the kind has been read before: a slow or failed store then delays no operation. */
  return function enrolmentOf(kind: string): Promise<Enrolment> {
    const known = lists.get(kind);
    const reading = reads.get(kind) ?? read(kind, known).finally(() => reads.delete(kind));
    reads.set(kind, reading);
    if (known === undefined) return reading;
    return withinMs(reading, PATIENCE_MS, later).then(
      (read) => read ?? known,
      () => known,
    );
  };
}
