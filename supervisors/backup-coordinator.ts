import { ReportFlag } from "../mailbox/operation-frame.ts";
import { CustodyReader } from "../operations/sector/custody-reader.ts";
import { PendingActs } from "../operations/sector/pending-acts.ts";
import type { SectorOperation } from "../operations/sector/sector-operation.ts";
import { SectorReports } from "../operations/sector/sector-reports.ts";
import type { SupervisionTreeParts } from "./supervision-tree.ts";

type BackupParts = Pick<SupervisionTreeParts, "thread" | "hooks" | "cells" | "outbox">;

/**
 * Acts as backup coordinator for sectors whose own thread is down. At the end of each operation it reports the sector's
 * progress from custody, so that the operation ends on time and READY agents count. It stops once the role has another
 * holder, as it does when the replacement worker is up.
 */
export function backupCoordinator(parts: BackupParts): (lostThread: number) => void {
  const { thread, hooks, cells, outbox } = parts;
  const { view, plan, wheel } = thread;
  let reports: SectorReports | undefined;
  const heldActs = new PendingActs(thread, cells);

  function reportProgress(custodyReader: CustodyReader, seen: SectorOperation, term: number): void {
    const role = view.roleTable.coordinator(seen.sector);
    if (role.term !== term || role.holder !== view.thread) return;
    const part = custodyReader.reread(seen);
    if (part === undefined) return;
    heldActs.giveUp(part);
    reports ??= new SectorReports(thread, hooks, outbox);
    reports.send(part, ReportFlag.FINAL, term);
    thread.touch();
  }

  /** Takes over the operations in the custody of `lostThread`, for the sectors whose role this thread now holds. */
  return function assume(lostThread: number): void {
    const custodyReader = new CustodyReader(plan, view.topology, lostThread);
    for (const part of custodyReader.parts()) {
      const { holder, term } = view.roleTable.coordinator(part.sector);
      const endMs = part.closeMs || part.deadlineMs;
      if (holder !== view.thread || endMs === 0) continue;
      const onTimer = (): void => reportProgress(custodyReader, part, term);
      wheel.schedule(endMs, { onTimer }, 0);
    }
  };
}
