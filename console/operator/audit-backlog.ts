import type { AuditEntry } from "./audit-entry.ts";

/** Entries kept in memory while the audit log cannot be written; more are only counted. */
export const MAX_WAITING_ENTRIES = 1_000;

/** Buffers audit entries, in order, while the log cannot be written. */
export class AuditBacklog {
  readonly #append: (entry: AuditEntry, isUrgent: boolean) => void;
  readonly #waiting: AuditEntry[] = [];
  /** Entries dropped since the log last recorded a gap, and the time of the last one, ms. */
  #gap = { entries: 0, atMs: 0 };
  /** Entries that were dropped because the buffer was full. */
  dropped = 0;

  /** `append` throws when the log cannot be written. */
  constructor(append: (entry: AuditEntry, isUrgent: boolean) => void) {
    this.#append = append;
  }

  /** Entries that are not in the log yet. */
  get waiting(): number {
    return this.#waiting.length;
  }

  /** Writes the buffered entries and then this one. Throws if the log cannot be written. */
  write(entry: AuditEntry, isUrgent: boolean): void {
    this.flush();
    this.#append(entry, isUrgent);
  }

  /** Never throws: a full disk must not stop logins and read-only commands, or hide the result of a change. */
  writeOrKeep(entry: AuditEntry, isUrgent: boolean): void {
    try {
      this.write(entry, isUrgent);
    } catch {
      if (this.#waiting.length < MAX_WAITING_ENTRIES) {
        this.#waiting.push(entry);
        return;
      }
      this.dropped++;
      this.#gap = { entries: this.#gap.entries + 1, atMs: entry.atMs };
    }
  }

  /** Writes the buffered entries and the number of dropped ones. Throws if the log cannot be written. */
  flush(): void {
    while (this.#waiting.length > 0) {
      this.#append(this.#waiting[0], false);
      this.#waiting.shift();
    }
    const { entries, atMs } = this.#gap;
    if (entries === 0) return;
    const more = { entries };
    this.#append({ atMs, kind: "log", what: "dropped", who: "mesh", outcome: "done", more }, false);
    this.#gap = { entries: 0, atMs };
  }
}
