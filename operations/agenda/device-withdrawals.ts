import type { ControlSender } from "../../actors/messaging/control-sender.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { coordinatorOf } from "../../base/coordination/topology/topology.ts";
import { wallNowMs } from "../../base/platform/clock.ts";
import { logFailure } from "../../base/platform/log-failure.ts";
import { type AgendaRecord, keyOf, type Withdrawal } from "./agenda-record.ts";
import type { AgendaStore } from "./agenda-store.ts";

/** The sectors are told again after this time, because one may have a new worker or node, ms. */
const AGAIN_MS = 10_000;
/** How long a sector gets to answer, ms. */
const ANSWER_MS = 1_000;

/** Dependencies of {@link DeviceWithdrawals}. */
export interface WithdrawalPorts {
  readonly thread: ThreadContext;
  readonly requests: Pick<ControlSender, "ask">;
  readonly store: AgendaStore;
}

/**
 * Withdraws occurrences from devices, which an earlier process may have told. Which devices those are is not stored, so each hears of
 * it when it is connected. One that stays offline acts at the old T. The twin has the same id for devices, so it does not act again.
 */
export class DeviceWithdrawals {
  readonly #ports: WithdrawalPorts;
  /** The store's withdrawals, with the time of the mesh clock at which each is sent next. */
  readonly #nextMs = new Map<Withdrawal, number>();

  constructor(ports: WithdrawalPorts) {
    this.#ports = ports;
  }

  /** Continues with the store's withdrawals. */
  begin(): void {
    this.#nextMs.clear();
    for (const item of this.#ports.store.items) if ("withdrawn" in item) this.#nextMs.set(item, 0);
  }

  /** Whether the mesh has a kind whose agents run outside it. */
  get hasDevices(): boolean {
    return this.#ports.thread.view.names?.outline.some(({ remote }) => remote) === true;
  }

  /** Stores the withdrawal of an occurrence. `twinMs` is the T that replaces it, ms since the epoch. */
  add({ messageId, request, windowMs }: AgendaRecord, twinMs: number | undefined): void {
    if (!this.hasDevices) return;
    const { id, idForDevices = id, dateMs } = request;
    const withdrawal = {
      withdrawn: messageId,
      ofSchedule: id.slice(0, id.indexOf("@")),
      idForDevices,
      dateMs,
      keptUntilMs: Math.max(dateMs, twinMs ?? 0) + windowMs,
      ...defined({ twinMs }),
    };
    for (const known of this.#nextMs.keys())
      if (keyOf(known) === keyOf(withdrawal)) this.#nextMs.delete(known);
    this.#ports.store.put(withdrawal);
    this.#nextMs.set(withdrawal, 0);
    this.tick();
  }

  /** The id under which devices get the occurrence `id` at `dateMs`; undefined if that is its own. */
  idForDevices(schedule: string, id: string, dateMs: number): string | undefined {
    const replaced = [...this.#nextMs.keys()].filter(
      ({ ofSchedule, twinMs }) => ofSchedule === schedule && twinMs !== undefined,
    );
    const inherited = replaced.findLast(({ twinMs }) => twinMs === dateMs)?.idForDevices;
    // A further release has brought the old T back, next to the twin that has its id.
    const isTaken = replaced.some(({ idForDevices }) => idForDevices === id);
    return inherited ?? (isTaken ? `${id}+` : undefined);
  }

  /** Call it about once a second. */
  tick(): void {
    const { thread, store } = this.#ports;
    const { clock } = thread.ports;
    for (const [withdrawal, nextMs] of this.#nextMs) {
      const leftMs = withdrawal.dateMs - wallNowMs(clock);
      if (withdrawal.keptUntilMs <= wallNowMs(clock)) {
        this.#nextMs.delete(withdrawal);
        store.remove(withdrawal);
      } else if (leftMs > 0 && nextMs <= clock.nowMs()) void this.#send(withdrawal, leftMs);
    }
  }

  async #send(withdrawal: Withdrawal, leftMs: number): Promise<void> {
    const { thread, requests } = this.#ports;
    const { topology } = thread.view;
    const { withdrawn: messageId, idForDevices: operationId } = withdrawal;
    const request = { verb: "withdraw-from-devices", messageId, operationId, leftMs } as const;
    const failed = logFailure(thread.ports.log, "debug", "could not tell a sector of a withdrawal");
    this.#nextMs.set(withdrawal, thread.ports.clock.nowMs() + AGAIN_MS);
    const answers = await Promise.all(
      Array.from({ length: topology.sectors }, (_, sector) =>
        requests
          .ask(coordinatorOf(topology, sector), { ...request, sector }, ANSWER_MS)
          .catch(failed),
      ),
    );
    if (answers.includes(undefined) && this.#nextMs.has(withdrawal))
      this.#nextMs.set(withdrawal, 0);
  }
}
