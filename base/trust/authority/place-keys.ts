import { thrownMessage } from "../../api/actor/error-details.ts";
import type { Clock, Log } from "../../api/actor/ports.ts";
import { isVacantPlace, type PlaceView } from "../../coordination/registry/place-departures.ts";
import { leadOf } from "../../coordination/topology/topology.ts";
import { trackImport } from "../../platform/lazy-imports.ts";
import { SerialTasks } from "../../platform/promises.ts";
import { trustedFromMs } from "../crypto/key-orders.ts";
import { keysVersion } from "../keys/key-files.ts";
import type { TrustMemory } from "../lanes/trust-plan.ts";
import { storeTokenFloor } from "./token-floor.ts";

/** The pause after the key store has failed, ms. */
const RETRY_MS = 1_000;

/** Dependencies of {@link PlaceKeys}. */
export interface PlaceKeysPorts {
  readonly view: PlaceView;
  readonly memory: TrustMemory;
  /** It has a key store. */
  readonly dataDir: string;
  readonly log: Log;
  readonly clock: Clock;
}

/**
 * Keeps tokens and revocations, which name rows, from the next owner of a row. Both end when the last owner leaves. Because a crash
 * can come between, they are checked again before the row is filled. Without a new token or a revocation, neither writes anything.
 */
export class PlaceKeys {
  readonly #ports: PlaceKeysPorts;
  readonly #renewals = new SerialTasks();
  #storedFloor = 0;
  /** What the latest renewal has seen: the version of the files, the revision of the memory, and the result of `trustedFromMs`. */
  #seen: { version: string; revision: number; trustedMs: Float64Array } | undefined;
  #isRenewing = false;
  #retryAtMs = 0;

  constructor(ports: PlaceKeysPorts) {
    this.#ports = ports;
  }

  /** Ends the tokens and revocations of agents that have left. The row of a lead stands for its cluster. Never rejects. */
  async forget(rows: ReadonlySet<number>): Promise<void> {
    const { memory, dataDir } = this.#ports;
    for (const row of rows) memory.endTokens(row);
    this.#storeFloor();
    await this.#renew(
      (row) => rows.has(row) || isVacantPlace(this.#ports.view, row),
      // The memory learns of another process's revocation only at the next poll.
      () =>
        rows.values().some((row) => memory.isRevoked(row)) ||
        keysVersion(dataDir) !== this.#seen?.version,
    );
  }

  /** Ends the tokens for a vacant row, and returns whether it can be filled now. If not, call it again later. */
  prepare(row: number): boolean {
    const { view, memory, clock } = this.#ports;
    if (!isVacantPlace(view, row)) return true;
    memory.endTokens(row);
    if (!this.#storeFloor()) return false;
    if (!memory.isRevoked(row)) return true;
    // Either a wider scope is still revoked, or the threads have yet to learn of the new keys.
    if (this.#seen?.revision === memory.revision)
      return this.#seen.trustedMs[row] === Number.POSITIVE_INFINITY;
    if (this.#isRenewing || clock.nowMs() < this.#retryAtMs) return false;
    this.#isRenewing = true;
    void this.#renew((each) => isVacantPlace(view, each)).then(() => {
      this.#isRenewing = false;
    });
    return false;
  }

  #storeFloor(): boolean {
    const { memory, dataDir, clock } = this.#ports;
    const serial = memory.lastTokenSerial;
    if (serial === this.#storedFloor) return true;
    if (clock.nowMs() < this.#retryAtMs) return false;
    try {
      storeTokenFloor(dataDir, serial);
      this.#storedFloor = serial;
      return true;
    } catch (error) {
      this.#fail(error, "no place is filled until the keys directory can be written");
      return false;
    }
  }

  /** Issues new keys for each revoked agent or cluster that `isGone`. The old keys stay revoked. Never rejects. */
  #renew(isGone: (row: number) => boolean, isNeeded = (): boolean => true): Promise<void> {
    const { view, memory, dataDir } = this.#ports;
    const { topology } = view;
    const { agents, agentsPerCluster, agentsPerSector } = topology;
    const renew = async (): Promise<void> => {
      if (!isNeeded()) return;
      const [version, { revision }] = [keysVersion(dataDir), memory];
      this.#seen = undefined;
      const { KeyStore } = await trackImport(import("../keys/key-store.ts"));
      const store = KeyStore.open(dataDir, process.env);
      for (const [from, to, revokedMs, renewedMs] of store.orders) {
        if (revokedMs < renewedMs) continue;
        const isCluster = to - from === agentsPerCluster;
        const hasLapsed =
          (to - from === 1 && isGone(from)) ||
          (isCluster && isGone(leadOf(topology, from / agentsPerCluster)));
        if (hasLapsed) await store.rotate({ from, to });
      }
      const trustedMs = trustedFromMs(store.orders, agents, agentsPerSector);
      this.#seen = { version, revision, trustedMs };
    };
    const advice = "a revoked place stays vacant until it has new keys: run keys rotate for it";
    return this.#renewals.run(renew).catch((error: unknown) => this.#fail(error, advice));
  }

  #fail(error: unknown, text: string): void {
    const { log, clock } = this.#ports;
    this.#retryAtMs = clock.nowMs() + RETRY_MS;
    log.error({ error: thrownMessage(error, 300) }, text);
  }
}
