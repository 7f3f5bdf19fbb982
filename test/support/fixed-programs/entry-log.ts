// What happened while a program ran, in order. It is kept outside the mesh, so no crash loses any of it.

/** `seq` is an entry's place in the history. A period lasts from one rest of the mesh to the next. */
export interface Stamp {
  seq: number;
  atMs: number;
  period: number;
}

export class EntryLog<Entry extends Stamp & { type: string }> {
  readonly entries: Entry[] = [];
  /** The time of the latest entry, or the end of a sleep if that is later. */
  busyUntilMs = 0;
  period = 0;
  nowMs = (): number => 0;
  onEntry = (): void => {};
  readonly #byType = new Map<string, Entry[]>();
  readonly #byKey = new Map<string, Entry[]>();

  note<Type extends Entry["type"]>(type: Type, fields: object): Entry & { type: Type } {
    const stamp = { seq: this.entries.length, atMs: this.nowMs(), period: this.period };
    const entry = { type, ...stamp, ...fields };
    this.entries.push(entry);
    append(this.#byType, type, entry);
    if (entry.key !== undefined) append(this.#byKey, `${type} ${entry.key}`, entry);
    this.busyUntilMs = Math.max(this.busyUntilMs, entry.atMs);
    this.onEntry();
    return entry;
  }

  /** The entries of one type; with `key`, only those of that message. */
  all<Type extends Entry["type"]>(type: Type, key?: string): (Entry & { type: Type })[] {
    return (key === undefined ? this.#byType.get(type) : this.#byKey.get(`${type} ${key}`)) ?? [];
  }

  /** The faults in the period of `entry`; with `kinds`, only those. */
  faultsAround({ period }: Entry, kinds?: readonly string[]): Entry[] {
    return this.all("fault").filter(
      (fault) => fault.period === period && (kinds?.includes(fault.kind) ?? true),
    );
  }
}

function append<Key, Value>(lists: Map<Key, Value[]>, key: Key, value: Value): void {
  if (!lists.has(key)) lists.set(key, []);
  lists.get(key).push(value);
}
