import { randomBytes } from "node:crypto";
import type { Priority } from "../../base/api/actor/context.ts";
import { MeshError, UnknownActorError } from "../../base/api/actor/errors.ts";
import type { Receipt } from "../../base/api/actor/receipt.ts";
import type { ConflictDetail } from "../../base/api/actor/result.ts";
import type {
  Quarantine,
  QuarantinedData,
  QuarantinedItem,
  Release,
} from "../../base/api/services/conflict-api.ts";
import type { QuarantineNote } from "../../base/coordination/conflicts/conflict-entry.ts";
import {
  readValue,
  whyUnwritable,
  writeValue,
} from "../../base/coordination/conflicts/written-value.ts";
import type { ConflictOrigin, ConflictParties } from "./conflict-parties.ts";
import type { InboxPorts } from "./human-inbox.ts";
import { type EraseQuarantined, quarantineEraser } from "./quarantine-eraser.ts";
import { ORDERED_PRIORITY } from "./strategies/conflict-resolver.ts";

/**
 * Default limits on the items and bytes in quarantine. Beyond either, data of resolved conflicts is evicted, or else
 * new data is not kept.
 */
const MAX_COUNT = 10_000;
const MAX_BYTES = 128 * 1024 * 1024;
/** Eviction of resolved conflicts' data starts when the quarantine is within this fraction of a limit. */
const ROOM_AT_ONCE = 0.05;
/** A search that finds nothing to evict is repeated after a resolution, or after new data of this fraction of the items. */
const SEARCH_AGAIN = 0.01;
/** How long an erasure waits for conflicts that are not in the log yet, ms. */
const SETTLE_MS = 5000;
const DEFAULT_LIMIT = 100;

/** Dependencies of {@link QuarantineStore}. */
export interface QuarantinePorts extends Omit<InboxPorts, "newId"> {
  /** Resends a message to an agent. With a data directory, `accepted` means that it is on disk. */
  readonly tell: (address: string, message: unknown, priority: Priority) => Receipt;
  /** Without it, no agent counts as removed. */
  readonly parties?: Pick<ConflictParties, "hasLeft">;
  readonly maxCount?: number;
}

/** A conflict's quarantined value, and whether it is the message itself. */
interface Content {
  readonly value: unknown;
  readonly isMessage: boolean;
  /** The whole detail, if the log has it without its values. */
  readonly detail?: ConflictDetail;
  /** Keeps the data's hash, which stays in the log, from confirming a guess after the data is erased. */
  readonly salt?: string;
}

type Found = Omit<QuarantinedData, "value"> & {
  readonly content: Content;
  readonly origin: ConflictOrigin;
};

/** Holds conflicting data back from the mesh. Bounded; the data of resolved conflicts is evicted to make room. */
export class QuarantineStore implements Quarantine {
  readonly #ports: QuarantinePorts;
  readonly #maxCount: number;
  /** Conflicts whose data is being released or discarded. */
  readonly #claimed = new Set<string>();
  readonly #erase: EraseQuarantined;
  #held = 0;
  #bytes = 0;
  #rejectedCount = 0;
  #eviction: Promise<void> | undefined;
  #searchesToSkip = 0;

  constructor(ports: QuarantinePorts) {
    this.#ports = ports;
    this.#maxCount = ports.maxCount ?? MAX_COUNT;
    this.#erase = quarantineEraser(ports.log, (note) => ports.recorder.record(note), ports.nowMs);
  }

  /** Recounts the stored and pending data, because accepted data may be dropped while the log cannot be written. */
  async resetCounts(): Promise<void> {
    const { log, recorder } = this.#ports;
    const held = await log.heldSums();
    const waiting = recorder.waitingData;
    this.#held = held.count + waiting.count;
    this.#bytes = held.bytes + waiting.bytes;
  }

  /**
   * The serialized data to quarantine for a conflict, or the reason why none is kept. With `withDetail`, the data
   * includes the detail.
   */
  take(
    detail: ConflictDetail,
    message: unknown,
    hasMessage: boolean,
    withDetail = false,
  ): { readonly data: string } | { readonly missing: string } | undefined {
    const { conflictingData, ...rest } = detail;
    const isMessage = conflictingData === undefined && hasMessage;
    if (conflictingData === undefined && !hasMessage && !withDetail) return undefined;
    const content: Content = {
      value: (isMessage ? message : conflictingData) ?? null,
      isMessage,
      ...(withDetail && { detail: rest, salt: randomBytes(16).toString("base64url") }),
    };
    const why = whyUnwritable(content);
    if (why !== undefined) return { missing: `its data cannot be quarantined: ${why}` };
    const data = writeValue(content);
    const bytes = Buffer.byteLength(data);
    if (this.#held >= this.#maxCount || this.#bytes + bytes > MAX_BYTES) {
      this.#rejectedCount++;
      this.#makeRoom();
      return { missing: "the quarantine is full of data from open conflicts" };
    }
    this.#held++;
    this.#bytes += bytes;
    const most = 1 - ROOM_AT_ONCE;
    if (this.#held > this.#maxCount * most || this.#bytes > MAX_BYTES * most) this.#makeRoom();
    return { data };
  }

  counts(): { readonly held: number; readonly bytes: number; readonly turnedAway: number } {
    return { held: this.#held, bytes: this.#bytes, turnedAway: this.#rejectedCount };
  }

  list(limit: number = DEFAULT_LIMIT): Promise<readonly QuarantinedItem[]> {
    return this.#ports.log.held(limit);
  }

  async show(conflictId: string): Promise<QuarantinedData | undefined> {
    const found = await this.#find(conflictId);
    if (found === undefined) return undefined;
    const { content, origin: _, ...facts } = found;
    return { ...facts, value: content.value, ...(content.detail && { detail: content.detail }) };
  }

  async release(
    conflictId: string,
    options: { readonly to?: "agent" | "caller"; readonly by?: string } = {},
  ): Promise<Release> {
    const release = await this.#withClaim(conflictId, async (found): Promise<Release> => {
      const { value, isMessage } = found.content;
      const { to = isMessage ? "agent" : "caller", by = "operator" } = options;
      if (to === "agent") {
        if (this.#ports.parties?.hasLeft(found.agent, found.origin) === true)
          throw new UnknownActorError(
            found.agent,
            "the agent of this conflict, which was removed or renamed; release the data to the caller, or discard it",
          );
        const status = await this.#ports.tell(found.agent, value, ORDERED_PRIORITY);
        if (status !== "accepted") return { conflictId, delivery: "refused", value };
      }
      const outcome = to === "agent" ? `redelivered to ${found.agent}` : "handed out";
      await this.#end(found, "released", by, outcome);
      return { conflictId, delivery: to === "agent" ? "accepted" : "handed-out", value };
    });
    if (release !== undefined) return release;
    throw new MeshError("MESH_NOT_QUARANTINED", `no data is quarantined for ${conflictId}`);
  }

  async discard(
    conflictId: string,
    options: { readonly by?: string; readonly reason?: string } = {},
  ): Promise<boolean> {
    const { by = "operator", reason = "discarded" } = options;
    const discard = (found: Found) => this.#end(found, "discarded", by, reason).then(() => true);
    return (await this.#withClaim(conflictId, discard)) ?? false;
  }

  /** Erases the data of the agents that `isErased` accepts. Rejects if the log cannot be read or written. */
  async erase(isErased: (agent: string) => boolean): Promise<number> {
    if (this.#held === 0) return 0;
    const { recorder } = this.#ports;
    await recorder.settle(SETTLE_MS);
    if (recorder.isWaitingWith(isErased)) {
      const text = "the conflict log cannot be written, so quarantined data could not be erased";
      throw new MeshError("MESH_CONFLICT_LOG", text);
    }
    const { length } = await this.#erase(isErased);
    if (length > 0) await this.resetCounts();
    return length;
  }

  /** Runs `act` with a claim on a conflict's data. The second of two concurrent callers finds nothing. */
  async #withClaim<T>(
    conflictId: string,
    act: (found: Found) => Promise<T>,
  ): Promise<T | undefined> {
    if (this.#claimed.has(conflictId)) return undefined;
    this.#claimed.add(conflictId);
    try {
      const found = await this.#find(conflictId);
      return found && (await act(found));
    } finally {
      this.#claimed.delete(conflictId);
    }
  }

  async #find(conflictId: string): Promise<Found | undefined> {
    const held = await this.#ports.log.heldOf(conflictId);
    const conflict = held && (await this.#ports.log.get(conflictId));
    if (held === undefined || conflict === undefined) return undefined;
    const { record: origin } = conflict;
    const { agent, messageId } = origin;
    const content = readValue(held.data) as Content;
    return { conflictId, atMs: held.atMs, bytes: held.bytes, agent, messageId, content, origin };
  }

  /** Writes the note before deleting the data, so that a crash never leaves data missing without a note. */
  async #end(
    { conflictId, bytes }: Found,
    state: QuarantineNote["state"],
    by: string,
    outcome: string,
  ): Promise<void> {
    const { log, recorder, nowMs } = this.#ports;
    const note: QuarantineNote = { conflictId, atMs: nowMs(), state, by, outcome };
    await recorder.record({ entry: { kind: "quarantine", note } });
    await log.drop([conflictId]);
    this.#held--;
    this.#bytes -= bytes;
  }

  /** Notes that a conflict was resolved, so that its data may be evicted. Other nodes' resolutions are found later. */
  onResolved(): void {
    this.#searchesToSkip = 0;
  }

  #makeRoom(): void {
    // A search reads the whole quarantine, which stays full for as long as its conflicts are open.
    if (this.#searchesToSkip-- > 0) return;
    this.#eviction ??= this.#evict()
      .then(() => this.resetCounts())
      // The recorder reports log failures.
      .catch(() => {})
      .finally(() => {
        this.#eviction = undefined;
      });
  }

  async #evict(): Promise<void> {
    const { log, recorder, nowMs } = this.#ports;
    const share = 1 - 2 * ROOM_AT_ONCE;
    // Before the search, so that a resolution during it counts.
    this.#searchesToSkip = Math.floor(this.#maxCount * SEARCH_AGAIN);
    const surplus = await log.surplus(this.#maxCount * share, MAX_BYTES * share);
    if (surplus.length === 0) return;
    this.#searchesToSkip = 0;
    const outcome = "evicted: its conflict was resolved";
    await Promise.all(
      surplus.map((conflictId) => {
        const note = { conflictId, atMs: nowMs(), state: "evicted", by: "mesh", outcome } as const;
        return recorder.record({ entry: { kind: "quarantine", note } });
      }),
    );
    await log.drop(surplus);
  }
}
