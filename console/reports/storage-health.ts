/** The lines of the health check about the journal, the store and the stored states. */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { MeshStatus } from "../../base/api/mesh/status-api.ts";
import type { KindActivity } from "../../base/api/named/named-agents.ts";
import { checkLine } from "../terminal/check-line.ts";
import { formatDuration, formatNumber, HOUR_MS } from "../terminal/format.ts";
import { shownAddress, typedAddress } from "../terminal/names.ts";
import { firstLine, type HealthLine, NAMED } from "./health-line.ts";

/** Empty while the journal is writable. */
export function journalLines({ journal }: MeshStatus): readonly HealthLine[] {
  const { state, error = "cannot be written" } = journal ?? {};
  return state === "failing"
    ? [checkLine("journal", "critical", error.replace(/^journal: /, ""), "doctor")]
    : [];
}

/** Empty for a local conflict log that is writable. */
export function storeLines({ store }: MeshStatus, nowMs: number): readonly HealthLine[] {
  if (store === undefined || (store.reachable && store.kind !== "postgres")) return [];
  const { at = store.kind, trouble, waiting, lost } = store;
  if (trouble === undefined) return [checkLine("store", "ok", `${at} is reachable`)];
  const found =
    `unreachable for ${formatDuration(nowMs - trouble.sinceMs)}, ` +
    `${formatNumber(waiting)} entries queued, ${formatNumber(lost)} dropped: ${trouble.error}`;
  return [checkLine("store", "critical", found, "status --json")];
}

/** Empty unless a call or query has met damage in the store that is still there. */
export async function damageLines({ named }: Mesh): Promise<readonly HealthLine[]> {
  if (named === undefined) return [];
  const found = await named.damaged().then(
    (names) =>
      names.length > 0 &&
      `at least ${formatNumber(names.length)}: ${names.slice(0, NAMED).map(shownAddress).join(", ")}`,
    (error: Error) => `unknown: ${firstLine(error.message)}`,
  );
  return found === false ? [] : [checkLine("damaged agents", "critical", found, "check")];
}

/** Empty while every snapshot can be saved and restored. */
export function storedStateLines(mesh: Mesh, nowMs: number): readonly HealthLine[] {
  const { unrestored } = mesh.status();
  if (unrestored !== undefined) {
    const { count, addresses } = unrestored;
    const found = `${formatNumber(count)} could not be restored; their agents are stopped: ${addresses.join(", ")}`;
    return [checkLine("stored states", "critical", found, `inspect ${addresses[0]}`)];
  }
  const unsaved = mesh
    .incidents()
    .filter(({ atMs, decision }) => decision === "rollback" && atMs > nowMs - HOUR_MS);
  if (unsaved.length === 0) return [];
  const [{ subject, error }] = unsaved;
  const found = `${formatNumber(unsaved.length)} could not be saved in the last hour; last: ${firstLine(error)}`;
  return [checkLine("stored states", "attention", found, `inspect ${typedAddress(subject)}`)];
}

/** Empty unless a call has met a stored state that the code cannot read. */
export function unreadableLines(activity: readonly KindActivity[]): readonly HealthLine[] {
  const kinds = activity.flatMap(({ unreadable }) => unreadable ?? []);
  if (kinds.length === 0) return [];
  const agents = kinds.flatMap((each) => each.agents);
  const found = `at least ${formatNumber(agents.length)}: ${firstLine(kinds[0].error)}`;
  return [checkLine("unreadable states", "critical", found, `incident ${typedAddress(agents[0])}`)];
}
