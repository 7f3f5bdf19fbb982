import { getOrCreate } from "../../../../base/coordination/primitives/bounded-map.ts";
import { firstAfter } from "../../../../base/coordination/primitives/quantile.ts";
import { type Condition, meets } from "../../queries/conditions.ts";
import type { Fields } from "../../queries/fields.ts";
import { type ByteString, encodeScalar, HIGHEST } from "../../stores/ordered-keys.ts";

/** Something that has a `where`. */
export interface Filter {
  readonly conditions: readonly Condition[];
}

interface Range<Item> {
  readonly from: ByteString;
  readonly to: ByteString;
  readonly item: Item;
  /**
   * The highest `to` of this range and all earlier ones, in the order of `from`. It lets a backward search stop early.
   */
  reach: ByteString;
}

const NONE: readonly never[] = [];

/** The filters that are filed under one field: by the value that they ask for, or by their ranges. */
class FieldIndex<Item> {
  readonly field: string;
  readonly byValue = new Map<ByteString, Set<Item>>();
  readonly byRange = new Map<Item, Condition>();
  #sorted: Range<Item>[] | undefined;

  constructor(field: string) {
    this.field = field;
  }

  add(item: Item, condition: Condition): void {
    if (isByValue(condition))
      for (const [value] of condition.intervals)
        getOrCreate(this.byValue, value, () => new Set()).add(item);
    else {
      this.byRange.set(item, condition);
      this.#sorted = undefined;
    }
  }

  delete(item: Item, { intervals }: Condition): void {
    if (this.byRange.delete(item)) this.#sorted = undefined;
    for (const [value] of intervals) {
      const items = this.byValue.get(value);
      if (items?.delete(item) && items.size === 0) this.byValue.delete(value);
    }
  }

  /** The items with a range that has this value; undefined if there are none. */
  inRanges(value: ByteString): Item[] | undefined {
    if (this.byRange.size === 0) return undefined;
    this.#sorted ??= this.#sort();
    const ranges = this.#sorted;
    let items: Item[] | undefined;
    for (let i = firstAfter(ranges, ({ from }) => from > value) - 1; i >= 0; i--) {
      if (ranges[i].reach <= value) break;
      if (ranges[i].to <= value) continue;
      items ??= [];
      items.push(ranges[i].item);
    }
    return items;
  }

  #sort(): Range<Item>[] {
    const ranges = [...this.byRange]
      .flatMap(([item, { intervals }]) =>
        intervals.map(([from, to]) => ({ from, to, item, reach: to })),
      )
      .sort((a, b) => (a.from < b.from ? -1 : 1));
    for (let i = 1; i < ranges.length; i++)
      if (ranges[i - 1].reach > ranges[i].reach) ranges[i].reach = ranges[i - 1].reach;
    return ranges;
  }
}

/** Finds the filters that an agent's fields meet, without testing the others. Each is filed under one of its conditions. */
export class WhereIndex<Item extends Filter> {
  #fields: FieldIndex<Item>[] = [];
  /** The condition that each item is filed under; undefined if it has none. */
  readonly #filed = new Map<Item, Condition | undefined>();
  readonly #unconditional = new Set<Item>();

  get items(): Iterable<Item> {
    return this.#filed.keys();
  }

  get size(): number {
    return this.#filed.size;
  }

  add(item: Item): void {
    const [condition] = item.conditions.toSorted((a, b) => this.#crowdOf(a) - this.#crowdOf(b));
    this.#filed.set(item, condition);
    if (condition === undefined) {
      this.#unconditional.add(item);
      return;
    }
    if (this.#indexOf(condition) === undefined) this.#fields.push(new FieldIndex(condition.field));
    this.#indexOf(condition)?.add(item, condition);
  }

  delete(item: Item): void {
    const condition = this.#filed.get(item);
    this.#filed.delete(item);
    this.#unconditional.delete(item);
    if (condition !== undefined) this.#indexOf(condition)?.delete(item, condition);
    this.#fields = this.#fields.filter(({ byValue, byRange }) => byValue.size + byRange.size > 0);
  }

  /** The items whose conditions these fields meet. */
  matching(fields: Fields): readonly Item[] {
    let found: readonly Item[] = this.#unconditional.size > 0 ? [...this.#unconditional] : NONE;
    for (const index of this.#fields) {
      if (!Object.hasOwn(fields, index.field)) continue;
      const value = encodeScalar(fields[index.field]);
      found = withMatches(found, index.byValue.get(value), fields);
      found = withMatches(found, index.inRanges(value), fields);
    }
    return found;
  }

  #indexOf({ field }: Condition): FieldIndex<Item> | undefined {
    return this.#fields.find((index) => index.field === field);
  }

  /**
   * How many items are already filed under this condition's values. The least shared condition is the most selective,
   * such as an owner rather than a status.
   */
  #crowdOf(condition: Condition): number {
    if (!isByValue(condition)) return Number.MAX_SAFE_INTEGER;
    const byValue = this.#indexOf(condition)?.byValue;
    return condition.intervals.reduce((sum, [value]) => sum + (byValue?.get(value)?.size ?? 0), 0);
  }
}

function isByValue({ intervals }: Condition): boolean {
  return intervals.every(([from, to]) => to === from + HIGHEST);
}

function withMatches<Item extends Filter>(
  found: readonly Item[],
  candidates: Iterable<Item> | undefined,
  fields: Fields,
): readonly Item[] {
  if (candidates === undefined) return found;
  return [...found, ...[...candidates].filter(({ conditions }) => meets(fields, conditions))];
}
