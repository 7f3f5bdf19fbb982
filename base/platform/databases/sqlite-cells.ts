/**
 * Finds the rows and index entries of a damaged SQLite file, page by page. SQLite reaches a row only through the schema
 * and the pages above it, so one bad page can hide a whole table. Neither driver includes SQLite's recovery extension.
 */
import { HeaderAt, SQLITE_PAGE_BYTES as PAGE, type SqlitePages } from "./sqlite-pages.ts";

/** A table's row, or without a `rowid` an index entry. Texts are given as bytes. */
export interface SqliteCell {
  readonly rowid: number | undefined;
  readonly values: readonly (Buffer | number | null)[];
}

/** The first byte of a page in a b-tree. */
const PageType = { INDEX_INTERIOR: 2, TABLE_INTERIOR: 5, INDEX_LEAF: 10, TABLE_LEAF: 13 } as const;
/** What a pointer map says of a page. No single flipped bit turns FREE into ROOT or CHILD, or the reverse. */
const Use = { ROOT: 1, FREE: 2, CHILD: 5 } as const;
const MAP_ENTRY_BYTES = 5;
/** The distance between two pointer maps, pages. The first is page 2. */
const MAP_STRIDE = Math.floor(PAGE / MAP_ENTRY_BYTES) + 1;
/** SQLite leaves the page at 1 GiB empty. */
const LOCK_PAGE = 2 ** 30 / PAGE + 1;
const MAX_TREE_DEPTH = 20;
/** Limits on the part of a cell that is in its page, bytes. The rest is in a chain of overflow pages. */
const MAX_LOCAL_ROW = PAGE - 35;
const MAX_LOCAL_ENTRY = Math.floor(((PAGE - 12) * 64) / 255) - 23;
const MIN_LOCAL = Math.floor(((PAGE - 12) * 32) / 255) - 23;
/** Bytes of a value, by its serial type. From 12 on, the types are blobs and texts. */
const VALUE_BYTES = [0, 1, 2, 3, 4, 6, 8, 8, 0, 0, 0, 0];

/** The cells of all pages that are in use. Free pages are skipped, because they still have deleted rows. */
export class SqliteCells {
  readonly #pages: SqlitePages;
  readonly #free = new Set<number>();
  readonly #hasMaps: boolean;
  /** The root pages of the trees that have lost cells. A page whose tree is unknown stands for itself. */
  readonly #damaged = new Set<number>();

  constructor(pages: SqlitePages) {
    this.#pages = pages;
    this.#hasMaps = pages.page(2)[0] === Use.ROOT;
    let trunk = pages.page(1).readUInt32BE(HeaderAt.FREELIST);
    while (trunk > 0 && !this.#free.has(trunk)) {
      this.#free.add(trunk);
      const page = pages.page(trunk);
      const end = Math.min(PAGE, 8 + 4 * page.readUInt32BE(4));
      for (let at = 8; at < end; at += 4) this.#free.add(page.readUInt32BE(at));
      trunk = page.readUInt32BE(0);
    }
  }

  /** After an iteration: the number of tables and indexes that have lost cells, or more if that is uncertain. */
  get damagedTrees(): number {
    return this.#damaged.size;
  }

  *[Symbol.iterator](): Iterator<SqliteCell> {
    const { count } = this.#pages;
    // A lost tail is followed only into the next pointer map, because the header's count may itself be damaged.
    const declared = Math.min(
      this.#pages.page(1).readUInt32BE(HeaderAt.PAGES),
      count + 2 * MAP_STRIDE,
    );
    for (let number = 2; number <= Math.max(count, declared); number++) {
      if (number === LOCK_PAGE || (this.#hasMaps && number === mapOf(number))) continue;
      const { use } = this.#mapEntry(number);
      const isInTree = use === Use.ROOT || use === Use.CHILD;
      if (!isInTree && (use === Use.FREE || this.#free.has(number))) continue;
      const page = this.#pages.page(number);
      if (Object.values<number>(PageType).includes(page[0])) yield* this.#cellsOf(number, page);
      else if (isInTree || (use === 0 && page.every((byte) => byte === 0)))
        this.#noteDamage(number);
    }
  }

  /** The readable cells of one page of a b-tree. */
  *#cellsOf(number: number, page: Buffer): Iterable<SqliteCell> {
    const [type] = page;
    if (type === PageType.TABLE_INTERIOR) return;
    // An interior page has a child's number in its header, and before each cell.
    const childBytes = type === PageType.INDEX_INTERIOR ? 4 : 0;
    const count = Math.min(page.readUInt16BE(3), PAGE / 4);
    for (let i = 0; i < count; i++) {
      try {
        const at = page.readUInt16BE(8 + childBytes + 2 * i) + childBytes;
        yield this.#cellAt(page, at, type === PageType.TABLE_LEAF);
      } catch (error) {
        if (!(error instanceof RangeError)) throw error;
        this.#noteDamage(number);
      }
    }
  }

  /** Throws RangeError if the bytes are not a cell. */
  #cellAt(page: Buffer, at: number, isRow: boolean): SqliteCell {
    const cursor = { at };
    const length = readVarint(page, cursor);
    const rowid = isRow ? readVarint(page, cursor) : undefined;
    const most = isRow ? MAX_LOCAL_ROW : MAX_LOCAL_ENTRY;
    const remainder = MIN_LOCAL + ((length - MIN_LOCAL) % (PAGE - 4));
    const local = length <= most ? length : remainder <= most ? remainder : MIN_LOCAL;
    const parts = [page.subarray(cursor.at, cursor.at + local)];
    let next = local < length ? page.readUInt32BE(cursor.at + local) : 0;
    const visited = new Set<number>();
    for (let left = length - local; left > 0; left -= PAGE - 4) {
      if (next === 0 || visited.has(next)) throw new RangeError("a broken chain of overflow pages");
      visited.add(next);
      const overflow = this.#pages.page(next);
      parts.push(overflow.subarray(4, 4 + left));
      next = overflow.readUInt32BE(0);
    }
    return { rowid, values: valuesOf(Buffer.concat(parts)) };
  }

  /** `use` is 0 if no map says what the page is. */
  #mapEntry(number: number): { readonly use: number; readonly parent: number } {
    const map = mapOf(number);
    if (!this.#hasMaps || number <= Math.max(2, map)) return { use: 0, parent: 0 };
    const entry = this.#pages.page(map).subarray((number - map - 1) * MAP_ENTRY_BYTES);
    return { use: entry[0], parent: entry.readUInt32BE(1) };
  }

  #noteDamage(number: number): void {
    let root = number;
    for (let depth = 0; depth < MAX_TREE_DEPTH; depth++) {
      const { use, parent } = this.#mapEntry(root);
      if (use !== Use.CHILD) break;
      root = parent;
    }
    this.#damaged.add(root);
  }
}

/** The pointer map that describes a page. */
function mapOf(number: number): number {
  return number - ((number - 2) % MAP_STRIDE);
}

function valuesOf(record: Buffer): SqliteCell["values"] {
  const cursor = { at: 0 };
  const headerEnd = readVarint(record, cursor);
  const values = [];
  let at = headerEnd;
  while (cursor.at < headerEnd) {
    const type = readVarint(record, cursor);
    const length = VALUE_BYTES[type] ?? Math.floor((type - 12) / 2);
    values.push(decodeValue(type, record.subarray(at, at + length)));
    at += length;
  }
  if (at !== record.length) throw new RangeError("the values do not fill their cell");
  return values;
}

function decodeValue(type: number, bytes: Buffer): Buffer | number | null {
  if (type >= 12) return bytes;
  if (type >= 8) return type - 8;
  if (type === 7) return bytes.readDoubleBE();
  if (type === 6) return Number(bytes.readBigInt64BE());
  return type === 0 ? null : bytes.readIntBE(0, bytes.length);
}

function readVarint(bytes: Buffer, cursor: { at: number }): number {
  for (let value = 0; Number.isSafeInteger(value * 128);) {
    const byte = bytes.readUInt8(cursor.at++);
    value = value * 128 + (byte & 0x7f);
    if (byte < 0x80) return value;
  }
  throw new RangeError("an integer that is too long");
}
