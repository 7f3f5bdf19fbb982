import { MeshError } from "../../base/api/actor/errors.ts";
import type { KindOutline } from "../../base/api/named/named-agents.ts";
import {
  isNamedRow,
  namedRowsOf,
  type Topology,
} from "../../base/coordination/topology/topology.ts";
import { fence } from "../../mailbox/fence.ts";
import { FROZEN_NAMES_BYTES, FrozenNames } from "./frozen-names.ts";
import { hashOf, MAX_NAME_BYTES, sectorOfHash } from "./names.ts";

/** Space for the outline of the kinds as JSON, bytes. */
const OUTLINE_BYTES = 1024 * 1024;
/** Most names fit in this many bytes. Longer ones have a second column, whose pages stay untouched until needed. */
const SHORT_BYTES = 64;

/**
 * Words of an entry. The sequence is odd while the entry changes (a seqlock). A writer's order is the odd sequence, a
 * fence, the entry, and the even sequence. A reader's is the sequence, the entry, a fence, and the sequence again.
 */
const SEQUENCE = 0;
/** Bytes of the name; negative once its agent has left. */
const LENGTH = 1;
const KIND = 2;
const HASH = 3;
/** The row's `handled` in the registry when its agent came. */
const HANDLED_BEFORE = 4;
/** 1 while the row {@link NameTable.isConfirmed}. */
const CONFIRMED = 5;
/** Even, so that the doubles after the entries are aligned. */
const ENTRY_WORDS = 6;
/** Reads of an entry that keeps changing, or whose writer died, before it counts as empty. */
const READ_ATTEMPTS = 100;

/** Bytes of the shared memory of a {@link NameTable}. */
export function nameTableBytes({ named, sectors, orchestrator }: Topology): number {
  const entryBytes = ENTRY_WORDS * 4 + 8 + SHORT_BYTES + MAX_NAME_BYTES;
  return 8 + named * entryBytes + OUTLINE_BYTES + FROZEN_NAMES_BYTES + sectors + orchestrator;
}

/**
 * Which agent is in which row, and which kinds there are, in shared memory. Only a row's own thread writes its entry.
 * Any thread may read, and the table outlives a worker.
 */
export class NameTable {
  readonly frozen: FrozenNames;
  /** By row: its agent's tier, or for a coordinator whether a tier has risen. See `features/named/admission/call-tiers.ts`. */
  readonly tiers: Uint8Array;
  readonly #topology: Topology;
  readonly #words: Int32Array;
  /** By entry: when its agent got the row, ms of the mesh clock. */
  readonly #boundMs: Float64Array;
  readonly #bytes: Buffer;
  /** By sector: 1 while it {@link isAdmitting}. */
  readonly #admitting: Uint8Array;
  readonly #perSector: number;
  readonly #shortAt: number;
  readonly #longAt: number;
  readonly #outlineAt: number;
  /** The shared memory of the named rows, which begins with this table. */
  readonly memory: SharedArrayBuffer;

  constructor(memory: SharedArrayBuffer, topology: Topology) {
    const { named, sectors } = topology;
    this.memory = memory;
    this.#topology = topology;
    this.#words = new Int32Array(memory, 0, 2 + named * ENTRY_WORDS);
    this.#bytes = Buffer.from(memory);
    this.#perSector = named / sectors;
    this.#boundMs = new Float64Array(memory, this.#words.byteLength, named);
    this.#shortAt = this.#words.byteLength + this.#boundMs.byteLength;
    this.#longAt = this.#shortAt + named * SHORT_BYTES;
    this.#outlineAt = this.#longAt + named * MAX_NAME_BYTES;
    const frozenAt = this.#outlineAt + OUTLINE_BYTES;
    this.frozen = new FrozenNames(memory, frozenAt);
    this.#admitting = new Uint8Array(memory, frozenAt + FROZEN_NAMES_BYTES, sectors);
    this.tiers = new Uint8Array(
      memory,
      this.#admitting.byteOffset + sectors,
      topology.orchestrator,
    );
  }

  /** The kinds in the order of their indices; empty until a worker has loaded them. */
  get outline(): readonly KindOutline[] {
    const end = this.#outlineAt + Atomics.load(this.#words, 0);
    return JSON.parse(this.#bytes.toString("utf8", this.#outlineAt, end) || "[]");
  }

  /** Every worker publishes the same outline. Throws MESH_KINDS_MODULE if it is too large. */
  publish(outline: readonly KindOutline[]): void {
    const text = Buffer.from(JSON.stringify(outline));
    if (text.length > OUTLINE_BYTES) {
      const problem = `the names of kinds and actions take ${text.length} bytes, at most ${OUTLINE_BYTES}`;
      throw new MeshError("MESH_KINDS_MODULE", `kinds: ${problem}`);
    }
    this.#bytes.set(text, this.#outlineAt);
    Atomics.store(this.#words, 0, text.length);
  }

  /** Puts a name into a row. `kind` is its index in the outline, −1 for a kind that the module no longer has. */
  bind(row: number, name: string, kind: number): void {
    const index = this.#indexOf(row);
    const at = 1 + index * ENTRY_WORDS;
    const words = this.#words;
    const length = Buffer.byteLength(name);
    const changing = words[at + SEQUENCE] | 1;
    Atomics.store(words, at + SEQUENCE, changing);
    fence();
    this.#bytes.write(name, this.#nameAt(index, length));
    words[at + LENGTH] = length;
    if (words[at + KIND] !== kind + 1) words[at + CONFIRMED] = 0;
    words[at + KIND] = kind + 1;
    words[at + HASH] = hashOf(name);
    Atomics.store(words, at + SEQUENCE, changing + 1);
  }

  /** Notes that the row's agent exists, although nothing of it may be stored. That lasts while the row keeps its kind. */
  confirm(row: number): void {
    this.#words[1 + this.#indexOf(row) * ENTRY_WORDS + CONFIRMED] = 1;
  }

  /** See {@link confirm}. A row has its kind already before the first call, which may create no agent. */
  isConfirmed(row: number): boolean {
    return this.#words[1 + this.#indexOf(row) * ENTRY_WORDS + CONFIRMED] === 1;
  }

  /** Notes when an agent gets a row. Call it before {@link bind}. */
  noteBound(row: number, atMs: number): void {
    this.#boundMs[this.#indexOf(row)] = atMs;
  }

  /** The name in a row, if its agent has been there since `atMs`. For reports on earlier work, because rows are reused. */
  nameSince(row: number, atMs: number): string | undefined {
    const name = this.nameOf(row);
    return name !== undefined && this.#boundMs[this.#indexOf(row)] <= atMs ? name : undefined;
  }

  /** Notes the row's `handled` as that of earlier agents. The counter never falls, because rates and waits compare it. */
  startCount(row: number, handled: number): void {
    this.#words[1 + this.#indexOf(row) * ENTRY_WORDS + HANDLED_BEFORE] = handled;
  }

  /** The part of a row's `handled` that belongs to its present agent. */
  ownCount(row: number, handled: number): number {
    if (!isNamedRow(this.#topology, row)) return handled;
    return (handled - this.#words[1 + this.#indexOf(row) * ENTRY_WORDS + HANDLED_BEFORE]) >>> 0;
  }

  /** Whether a sector has called agents that are not in this table yet, although it has free rows for them. */
  isAdmitting(sector: number): boolean {
    return Atomics.load(this.#admitting, sector) === 1;
  }

  setAdmitting(sector: number, isAdmitting: boolean): void {
    Atomics.store(this.#admitting, sector, Number(isAdmitting));
  }

  /** Empties a row. Until the next agent comes, its name stays for {@link nameOfHash}. */
  unbind(row: number): void {
    const at = 1 + this.#indexOf(row) * ENTRY_WORDS;
    const words = this.#words;
    const sequence = words[at + SEQUENCE];
    Atomics.store(words, at + SEQUENCE, sequence | 1);
    fence();
    // An odd sequence was left by a worker that died while it wrote the name.
    words[at + LENGTH] = sequence % 2 === 0 ? -Math.abs(words[at + LENGTH]) : 0;
    words[at + KIND] = 0;
    words[at + CONFIRMED] = 0;
    Atomics.store(words, at + SEQUENCE, (sequence | 1) + 1);
  }

  /** The rows of a kind's active agents; undefined if the module has no such kind. */
  rowsOfKind(kind: string): number[] | undefined {
    const index = this.outline.findIndex(({ name }) => name === kind);
    if (index < 0) return undefined;
    const rows: number[] = [];
    for (let sector = 0; sector < this.#topology.sectors; sector++) {
      const { from, to } = namedRowsOf(this.#topology, sector);
      for (let row = from; row < to; row++) if (this.kindOf(row) === index) rows.push(row);
    }
    return rows;
  }

  /** A number that changes whenever a named row's entry does. */
  versionOf(row: number): number {
    return Atomics.load(this.#words, 1 + this.#indexOf(row) * ENTRY_WORDS + SEQUENCE);
  }

  /** Copies the {@link versionOf} of each named row of a sector into `versions`, and calls `onChange` where it differed. */
  readVersions(sector: number, versions: Int32Array, onChange: (place: number) => void): void {
    let at = 1 + sector * this.#perSector * ENTRY_WORDS + SEQUENCE;
    for (let place = 0; place < this.#perSector; place++, at += ENTRY_WORDS) {
      const version = Atomics.load(this.#words, at);
      if (version === versions[place]) continue;
      versions[place] = version;
      onChange(place);
    }
  }

  /** The hash of the name in a named row, as a signed word. */
  hashAt(row: number): number {
    return this.#words[1 + this.#indexOf(row) * ENTRY_WORDS + HASH];
  }

  /** The outline index of the kind in a row; −1 for an empty row and for one of the fixed topology. */
  kindOf(row: number): number {
    if (!isNamedRow(this.#topology, row)) return -1;
    return this.#words[1 + this.#indexOf(row) * ENTRY_WORDS + KIND] - 1;
  }

  /** The name in a row; undefined if there is none. */
  nameOf(row: number): string | undefined {
    return this.#read(row, false);
  }

  /** The name with this hash, if an agent is in a row or was the last one there. */
  nameOfHash(hash: number): string | undefined {
    const sector = sectorOfHash(hash >>> 0, this.#topology.sectors);
    const { from, to } = namedRowsOf(this.#topology, sector);
    for (let row = from; row < to; row++)
      if (this.hashAt(row) === (hash | 0)) return this.#read(row, true);
    return undefined;
  }

  #read(row: number, orFormer: boolean): string | undefined {
    if (!isNamedRow(this.#topology, row)) return undefined;
    const index = this.#indexOf(row);
    const at = 1 + index * ENTRY_WORDS;
    for (let attempt = 0; attempt < READ_ATTEMPTS; attempt++) {
      const sequence = Atomics.load(this.#words, at + SEQUENCE);
      const stored = this.#words[at + LENGTH];
      const length = orFormer ? Math.abs(stored) : Math.max(0, stored);
      const from = this.#nameAt(index, length);
      const name = length === 0 ? undefined : this.#bytes.toString("utf8", from, from + length);
      fence();
      if (sequence % 2 === 0 && Atomics.load(this.#words, at + SEQUENCE) === sequence) return name;
    }
    return undefined;
  }

  /** The row of a name, by a scan of its sector; −1 if it has none. */
  rowOf(name: string): number {
    const hash = hashOf(name);
    const { from, to } = namedRowsOf(this.#topology, sectorOfHash(hash, this.#topology.sectors));
    let at = 1 + this.#indexOf(from) * ENTRY_WORDS + HASH;
    for (let row = from; row < to; row++, at += ENTRY_WORDS)
      if (this.#words[at] === (hash | 0) && this.nameOf(row) === name) return row;
    return -1;
  }

  /** The row of an agent whose name has this hash, by a scan of its sector; −1 if there is none. */
  rowOfHash(hash: number): number {
    const { from, to } = namedRowsOf(this.#topology, sectorOfHash(hash, this.#topology.sectors));
    let at = 1 + this.#indexOf(from) * ENTRY_WORDS;
    for (let row = from; row < to; row++, at += ENTRY_WORDS)
      if (this.#words[at + HASH] === (hash | 0) && this.#words[at + LENGTH] > 0) return row;
    return -1;
  }

  #indexOf(row: number): number {
    const { agentsPerSector } = this.#topology;
    return row - (Math.floor(row / agentsPerSector) + 1) * (agentsPerSector - this.#perSector);
  }

  #nameAt(index: number, length: number): number {
    return length <= SHORT_BYTES
      ? this.#shortAt + index * SHORT_BYTES
      : this.#longAt + index * MAX_NAME_BYTES;
  }
}
