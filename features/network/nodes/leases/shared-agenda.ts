import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { AgendaKeeper } from "../../../../operations/agenda/agenda-store.ts";
import type { NodeParts } from "../node-parts.ts";
import { type AgendaSlot, agendaKey } from "./lease-records.ts";

/** Maximum writes in flight, so that a long plan does not delay the renewals of the leases. */
const MAX_WRITES = 32;
/** Delay before a failed write is repeated, and the interval at which {@link SharedAgenda.written} checks, ms. */
const AGAIN_MS = 100;
const POLL_MS = 5;
/** How long {@link SharedAgenda.written} waits, ms. */
const WRITTEN_MS = 4_000;
/** Space in a message for what a slot has besides its item, bytes. */
const SLOT_ROOM_BYTES = 8192;

/** Dependencies of {@link SharedAgenda}. */
export interface SharedAgendaPorts extends NodeParts<"bus" | "config" | "clock" | "wait"> {
  /** This node's key while it has the orchestrator's role; otherwise undefined. */
  writer(): string | undefined;
}

type Content = Pick<AgendaSlot, "key" | "item">;

interface Slot {
  readonly index: number;
  revision: number;
  stored: AgendaSlot | undefined;
  /** What this node has yet to write. */
  wanted: Content | undefined;
  isWriting: boolean;
}

/**
 * The agenda of several nodes. Each item has a key in the lease bucket, which every node watches and only the orchestrator's node
 * writes. The bucket cannot delete a key, so the keys are numbered slots, and are reused.
 */
export class SharedAgenda implements AgendaKeeper {
  /** Called when another node has changed an item. */
  onForeignChange: () => void = () => {};
  readonly #ports: SharedAgendaPorts;
  readonly #slots = new Map<number, Slot>();
  /** While this node leads: the slot of each item, by its key. */
  readonly #slotOf = new Map<string, Slot>();
  readonly #free: Slot[] = [];
  readonly #unwritten = new Set<Slot>();
  /** The key under which this node leads; undefined while it does not. */
  #leader: string | undefined;
  #slotCount = 0;
  #writes = 0;
  #buckets = 0;
  /** The writes that the store has not answered. */
  #unanswered = 0;

  constructor(ports: SharedAgendaPorts) {
    this.#ports = ports;
  }

  /** The bucket has its items in base64. */
  get maxBytes(): number {
    return Math.floor(((this.#ports.bus.maxBytes - SLOT_ROOM_BYTES) * 3) / 4);
  }

  /** A fresh start, or one from a mesh snapshot, begins a new generation. */
  get #generation(): number {
    return this.#ports.config.current.agendaGeneration ?? 0;
  }

  #slotAt(index: number): Slot {
    const known = this.#slots.get(index);
    if (known !== undefined) return known;
    const slot = { index, revision: 0, stored: undefined, wanted: undefined, isWriting: false };
    this.#slots.set(index, slot);
    this.#slotCount = Math.max(this.#slotCount, index + 1);
    return slot;
  }

  #contentOf({ stored }: Slot): Content {
    return stored?.generation === this.#generation ? stored : {};
  }

  /** The encoded items, as far as this node has seen them: all, or those whose keys `isMeant` accepts. */
  items(isMeant: (key: string) => boolean = () => true): Uint8Array[] {
    return [...this.#slots.values()].flatMap((slot) => {
      const { key, item = "" } = this.#contentOf(slot);
      return key !== undefined && isMeant(key) ? [Buffer.from(item, "base64")] : [];
    });
  }

  /** Handles a slot as read from the bucket. */
  onEntry(index: number, value: AgendaSlot, revision: number): void {
    const slot = this.#slotAt(index);
    if (revision <= slot.revision) return;
    const { stored } = slot;
    if (stored !== undefined && value.number < stored.number) {
      this.onForeign(index, revision);
      return;
    }
    slot.revision = revision;
    slot.stored = value;
    const isKnown = stored?.number === value.number && stored.by === value.by;
    if (!isKnown && value.by !== this.#leader) this.onForeignChange();
  }

  /** The slot was deleted or overwritten with something else, or the bucket has an older value than this node. */
  onForeign(index: number, revision: number): void {
    const slot = this.#slotAt(index);
    slot.revision = Math.max(slot.revision, revision);
    this.#rewrite(slot);
  }

  /** The bucket was replaced, so all revisions are void. */
  onServerDataLoss(): void {
    this.#buckets++;
    for (const slot of this.#slots.values()) {
      slot.revision = 0;
      this.#rewrite(slot);
    }
  }

  #rewrite(slot: Slot): void {
    if (this.#leader !== undefined) this.#want(slot, slot.wanted ?? this.#contentOf(slot));
  }

  /** Begins to write as the orchestrator's node. */
  lead(): void {
    this.resign();
    this.#leader = this.#ports.writer();
    for (const slot of this.#slots.values()) {
      const { key } = this.#contentOf(slot);
      // Two nodes that led one after the other may each have stored the item.
      if (key !== undefined && this.#slotOf.has(key)) this.delete(key);
      if (key === undefined) this.#free.push(slot);
      else this.#slotOf.set(key, slot);
      if (key !== undefined && slot.revision === 0) this.#rewrite(slot);
    }
  }

  /** Whether this node has had the role without a break since {@link lead}. */
  get isLeading(): boolean {
    return this.#leader !== undefined && this.#leader === this.#ports.writer();
  }

  /** Gives up the changes that are not written. */
  resign(): void {
    this.#leader = undefined;
    for (const slot of this.#unwritten) slot.wanted = undefined;
    this.#unwritten.clear();
    this.#slotOf.clear();
    this.#free.length = 0;
  }

  put(key: string, bytes: Uint8Array): void {
    const slot = this.#slotOf.get(key) ?? this.#free.pop() ?? this.#slotAt(this.#slotCount);
    this.#slotOf.set(key, slot);
    this.#want(slot, { key, item: Buffer.from(bytes).toString("base64") });
  }

  delete(key: string): void {
    const slot = this.#slotOf.get(key);
    if (slot === undefined) return;
    this.#slotOf.delete(key);
    this.#free.push(slot);
    this.#want(slot, {});
  }

  #want(slot: Slot, { key, item }: Content): void {
    slot.wanted = key === undefined || item === undefined ? {} : { key, item };
    this.#unwritten.add(slot);
    // All changes of this moment to one item share a write.
    if (!slot.isWriting) queueMicrotask(() => this.#writeNext());
  }

  #writeNext(): void {
    for (const slot of this.#unwritten) {
      if (this.#writes >= MAX_WRITES || !this.isLeading) return;
      if (!slot.isWriting) void this.#write(slot);
    }
  }

  async #write(slot: Slot): Promise<void> {
    const { bus, wait } = this.#ports;
    const { index, wanted, stored, revision } = slot;
    const number = (stored?.number ?? 0) + 1;
    const value = { ...wanted, number, by: this.#leader as string, generation: this.#generation };
    const bucket = this.#buckets;
    slot.isWriting = true;
    this.#writes++;
    const written = await bus.write({ key: agendaKey(index), value, revision });
    if (!written.ok && written.why === "unknown") this.#unanswered++;
    // A revision from the old bucket would mask all writes to the new one.
    if (written.ok && bucket === this.#buckets) {
      this.onEntry(index, value, written.revision);
      if (slot.wanted === wanted) {
        slot.wanted = undefined;
        this.#unwritten.delete(slot);
      }
    } else await wait(AGAIN_MS);
    slot.isWriting = false;
    this.#writes--;
    this.#writeNext();
  }

  /** Rejects with MESH_NODES_APART. */
  async written(): Promise<void> {
    const { clock, wait } = this.#ports;
    const leader = this.#leader;
    const endMs = clock.nowMs() + WRITTEN_MS;
    const unanswered = this.#unanswered;
    const isHopeful = (): boolean =>
      this.isLeading && this.#unanswered === unanswered && clock.nowMs() < endMs;
    while (this.#unwritten.size > 0 && isHopeful()) await wait(POLL_MS);
    if (this.#unwritten.size === 0 && this.#leader === leader) return;
    throw new MeshError(
      "MESH_NODES_APART",
      "the shared store has not confirmed a change of the waiting operations. Check operations, and repeat it if it was lost",
    );
  }
}
