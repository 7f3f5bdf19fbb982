import type { CellTable } from "../actors/cell-table.ts";
import type { Hooks } from "../actors/hooks.ts";
import { CustodyReader } from "../actors/operations/sector/custody-reader.ts";
import { PendingActs } from "../actors/operations/sector/pending-acts.ts";
import type { SectorOperation } from "../actors/operations/sector/sector-operation.ts";
import { SectorReports } from "../actors/operations/sector/sector-reports.ts";
import type { Outbox } from "../actors/sending/outbox.ts";
import type { ThreadContext } from "../actors/thread/context.ts";
import { ReportFlag } from "../mailbox/operation-frame.ts";

/**
 * Acts as backup coordinator for sectors whose own thread is down. At the end of each operation it reports the sector's
 * progress from custody, so that the operation ends on time and READY agents count. It stops once the role has another
 * holder, as it does when the replacement worker is up.
 */
export class BackupCoordinator {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "roles">;
  readonly #outbox: Outbox;
  readonly #heldActs: PendingActs;
  #reports: SectorReports | undefined;

  constructor(
    thread: ThreadContext,
    hooks: Pick<Hooks, "roles">,
    cells: CellTable,
    outbox: Outbox,
  ) {
    this.#thread = thread;
    this.#hooks = hooks;
    this.#outbox = outbox;
    this.#heldActs = new PendingActs(thread, cells);
  }

  /** Takes over the operations in the custody of `thread`, for the sectors whose role this thread now holds. */
  assume(thread: number): void {
    const { view, plan, wheel } = this.#thread;
    const custodyReader = new CustodyReader(plan, view.topology, thread);
    for (const part of custodyReader.parts()) {
      const { holder, term } = view.roleTable.coordinator(part.sector);
      const endMs = part.closeMs || part.deadlineMs;
      if (holder !== view.thread || endMs === 0) continue;
      const onTimer = (): void => this.#reportProgress(custodyReader, part, term);
      wheel.schedule(endMs, { onTimer }, 0);
    }
  }

  #reportProgress(custodyReader: CustodyReader, seen: SectorOperation, term: number): void {
    const { roleTable, thread } = this.#thread.view;
    const role = roleTable.coordinator(seen.sector);
    if (role.term !== term || role.holder !== thread) return;
    const part = custodyReader.reread(seen);
    if (part === undefined) return;
    this.#heldActs.giveUp(part);
    this.#reports ??= new SectorReports(this.#thread, this.#hooks, this.#outbox);
    this.#reports.send(part, ReportFlag.FINAL, term);
    this.#thread.touch();
  }
}
