/**
 * Notices a database that has gone back in time, as after a restore, or a failover that lost commits. With named agents,
 * what a node has in memory or on its disk is valid only on top of the database that it came from.
 *
 * Each data directory has a counter in the database. Only its own node raises it, so nothing that the database does
 * after a restore can hide the loss. The node raises it with each write of records, and after each write of agents.
 * An append to the journal's copy is too frequent for a second row's update, so the entry itself is marked.
 *
 * The counter also shows the opposite case, a disk that has gone back in time: see `outdated-disk.ts`.
 */
import { randomUUID } from "node:crypto";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { Log } from "../../../../base/api/actor/ports.ts";
import { errorText } from "../../../../base/coordination/primitives/values.ts";
import type { PgClient, PgValue } from "../../../../base/platform/databases/postgres.ts";
import type { CommitMark, StorePlan } from "../../../../base/platform/databases/store-plan.ts";
import { type Mark, type MarkedEntry, MarkFile, markPathOf, readMark } from "./mark-file.ts";
import { MeshDatabase } from "./mesh-database.ts";
import { SQL } from "./schema.ts";

/**
 * The counter of a directory that has not been used for this many days is deleted. A later start there sets its journal
 * aside, as after a restore.
 */
const MAX_UNUSED_MARK_DAYS = 90;
const DAY_MS = 86_400_000;

/** The parameters of a statement's condition that the database has this mark. Without one, the condition is true. */
export function markValues(mark: Mark | undefined): PgValue[] {
  const { id, count, entry } = mark ?? {};
  return [id, count, entry?.log, entry?.number, entry?.writtenMs].map((value) => value ?? null);
}

/** A raise of the counter that is about to be sent. */
export interface Raise {
  /** The parameters of the mark, and then the new count. */
  readonly values: readonly PgValue[];
  /** Call it when the database has confirmed the raise. */
  confirm(): void;
}

/** The mark of a running node. It checks nothing until {@link begin}, which a mesh on JetStream never calls. */
export class DatabaseMark implements CommitMark {
  failure: MeshError | undefined;
  readonly #plan: StorePlan;
  readonly #mesh: string;
  readonly #dataDir: string;
  #mark: Mark | undefined;
  #file: MarkFile | undefined;
  /** The highest count that has been sent. Each raise has its own, so a count shows every commit confirmed before it. */
  #sentCount = 0;

  constructor(plan: StorePlan, mesh: string, dataDir: string) {
    this.#plan = plan;
    this.#mesh = mesh;
    this.#dataDir = dataDir;
  }

  /** The latest confirmed commit. */
  get current(): Mark | undefined {
    return this.#mark;
  }

  /** Continues the directory's mark, or creates one. Rejects with MESH_STORE, also if the database is behind. */
  async begin(log: Log): Promise<void> {
    const stored = readMark(this.#dataDir);
    if (stored === "void") throw this.fail();
    this.#mark = stored;
    const id = stored?.id ?? randomUUID();
    const [{ count }] = await MeshDatabase.use(this.#plan, this.#mesh, async (database) => {
      await this.check(database.client);
      return database.transaction(() =>
        database.query(SQL.beginMark, id, MAX_UNUSED_MARK_DAYS * DAY_MS),
      );
    });
    this.#sentCount = Number(count);
    this.#mark = { id, count: this.#sentCount, entry: stored?.entry };
    let isReported = false;
    this.#file = new MarkFile(this.#dataDir, this.#mark, (error) => {
      if (!isReported)
        log.error(
          { file: markPathOf(this.#dataDir), error: errorText(error) },
          "could not write this file, so the next start may not notice a restored database",
        );
      isReported = true;
    });
  }

  async check(client: PgClient): Promise<void> {
    while (this.#mark !== undefined && this.failure === undefined) {
      const mark = this.#mark;
      const { rows } = await client.queryAsIs(SQL.hasMark, [this.#mesh, ...markValues(mark)]);
      if (rows[0].has_mark === true) return;
      // Otherwise this node may have deleted the marked entry meanwhile.
      if (mark === this.#mark) this.fail();
    }
    if (this.failure !== undefined) throw this.failure;
  }

  async advance(client: PgClient): Promise<void> {
    while (this.#mark !== undefined) {
      const { values, confirm } = this.nextRaise();
      const { rows } = await client.queryAsIs(SQL.raiseMark, [this.#mesh, ...values]);
      if (rows.length > 0) return confirm();
      await this.check(client);
    }
  }

  /** Prepares a raise of the counter. Throws {@link failure}. */
  nextRaise(): Raise {
    if (this.failure !== undefined) throw this.failure;
    const [before, count] = [this.#mark, ++this.#sentCount];
    // Note it first, so that a kill before the reply does not make the disk look outdated.
    if (before !== undefined) this.#set(before);
    return {
      values: [...markValues(before), count],
      confirm: () => {
        const mark = this.#mark;
        if (mark === undefined || count < mark.count) return;
        // The raise had the earlier entry as its condition, so the count now stands for that entry too.
        this.#set({ ...mark, count, entry: mark.entry === before?.entry ? undefined : mark.entry });
      },
    };
  }

  /** Marks an entry that this node has appended to its journal's copy. */
  appended(entry: MarkedEntry): void {
    if (this.#mark !== undefined) this.#set({ ...this.#mark, entry });
  }

  /** Call it before the entries of a log that precede number `before` are deleted. */
  deleting(log: string, before: number): void {
    const mark = this.#mark;
    if (mark?.entry?.log === log && mark.entry.number < before)
      this.#set({ ...mark, entry: undefined });
  }

  /** Records that the database is behind, and returns {@link failure}. The next start sets the journal aside. */
  fail(): MeshError {
    if (this.failure === undefined) this.#file?.write("void");
    this.failure ??= new MeshError(
      "MESH_STORE",
      `store ${this.#plan.shown} lacks commits that it had confirmed, as after a restore or a failover. ` +
        "Restart this process, which then continues from what the database has",
    );
    return this.failure;
  }

  #set(mark: Mark): void {
    if (this.failure !== undefined) return;
    this.#mark = mark;
    this.#file?.write({ ...mark, sentCount: this.#sentCount });
  }

  /** Syncs and closes the mark's file. */
  async close(): Promise<void> {
    await this.#file?.close();
  }
}
