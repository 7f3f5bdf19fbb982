/**
 * The copies that `restart` makes of the agents that it resets. Each reset has two files in `resets/`:
 *
 *   ID.jsonl    an export of the agents
 *   ID.fields   a line of JSON for each agent, `[name, index fields]`, by which `destroy` finds it
 */
import { createReadStream, existsSync, readdirSync, statSync } from "node:fs";
import { mkdir, open, rename, rm, utimes, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { parseJson } from "../../../base/coordination/primitives/values.ts";
import { flushDirectory } from "../../../base/platform/files/atomic-write.ts";
import { resetsOf } from "../../../base/platform/files/data-paths.ts";
import { SerialTasks } from "../../../base/platform/promises.ts";
import { meets, parseWhere } from "../queries/conditions.ts";
import { decodeFields } from "../queries/fields.ts";

/** How long a reset can be undone, ms. */
export const MAX_COPY_AGE_MS = 86_400_000;
const RESET_ID = /^reset-[0-9a-f-]+$/;
const [EXPORT, FIELDS] = [".jsonl", ".fields"];

/** An agent just before its reset. */
export interface ResetCopy {
  readonly name: string;
  /** As in `StoredAgent.fields`. */
  readonly fields: string | undefined;
  /** Its lines of an export, each with its line break. */
  readonly lines: readonly string[];
}

/** Chooses the copies to erase. */
export type CopyFilter = (name: string, fields: string | undefined) => boolean;

/** Chooses the copies of a kind's agents that matched `where` when they were reset. */
export function copiesMatching(kind: string, where: object): CopyFilter {
  const conditions = parseWhere(where);
  return (name, fields) =>
    name.startsWith(`${kind}:`) && fields !== undefined && meets(decodeFields(fields), conditions);
}

/** The copies in one data directory, whose lock the caller holds. Methods reject with the file system's errors. */
export class ResetFiles {
  readonly #dataDir: string;
  readonly #directory: string;
  readonly #tasks = new SerialTasks();

  constructor(dataDir: string) {
    this.#dataDir = dataDir;
    this.#directory = resetsOf(dataDir);
  }

  /** Resolves when the copies are on disk. */
  add(id: string, copies: readonly ResetCopy[]): Promise<void> {
    return this.#tasks.run(async () => {
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      // The fields come first, so that no copy is hidden from `destroy`.
      const fields = copies.map(({ name, fields }) => `${JSON.stringify([name, fields])}\n`);
      await append(this.pathOf(id, FIELDS), fields);
      await append(
        this.pathOf(id),
        copies.map(({ lines }) => lines.join("")),
      );
      await Promise.all([this.#directory, this.#dataDir].map(flushDirectory));
    });
  }

  /** The lines of each agent of a reset, by name. Empty for an unknown id. */
  read(id: string): Promise<Map<string, string[]>> {
    return this.#tasks.run(async () => (RESET_ID.test(id) ? agentsIn(this.pathOf(id)) : new Map()));
  }

  /** Removes the chosen agents from all copies, and resolves to their names. */
  erase(isChosen: CopyFilter): Promise<string[]> {
    return this.#tasks.run(async () => {
      const erased = new Set<string>();
      for (const file of this.#list().filter((name) => name.endsWith(FIELDS)))
        for (const name of await this.#eraseFrom(file.slice(0, -FIELDS.length), isChosen))
          erased.add(name);
      return [...erased];
    });
  }

  async #eraseFrom(id: string, isChosen: CopyFilter): Promise<ReadonlySet<string>> {
    const listed: [name: string, fields: string | null][] = [];
    for await (const [, value] of linesOf(this.pathOf(id, FIELDS))) listed.push(value as never);
    const chosen = new Set(
      listed.flatMap(([name, fields]) => (isChosen(name, fields ?? undefined) ? name : [])),
    );
    if (chosen.size === 0) return chosen;
    const agents = [...(await agentsIn(this.pathOf(id)))];
    await rewrite(
      this.pathOf(id),
      agents.flatMap(([name, lines]) => (chosen.has(name) ? [] : lines.join(""))),
    );
    await rewrite(
      this.pathOf(id, FIELDS),
      listed.flatMap((entry) => (chosen.has(entry[0]) ? [] : `${JSON.stringify(entry)}\n`)),
    );
    await flushDirectory(this.#directory);
    return chosen;
  }

  /** Deletes the files that are a day old at `wallMs`, in ms since the epoch. */
  removeExpired(wallMs: number): Promise<void> {
    return this.#tasks.run(async () => {
      // In this order, a reset's export goes before its fields.
      for (const name of this.#list().sort().reverse()) {
        const path = join(this.#directory, name);
        const own = name.endsWith(FIELDS) ? this.pathOf(name.slice(0, -FIELDS.length)) : path;
        const writtenMs = statSync(own, { throwIfNoEntry: false })?.mtimeMs ?? 0;
        if (wallMs - writtenMs > MAX_COPY_AGE_MS) await rm(path, { force: true });
      }
    });
  }

  /** The path of a reset's export. */
  pathOf(id: string, ending: string = EXPORT): string {
    return join(this.#directory, id + ending);
  }

  #list(): string[] {
    return existsSync(this.#directory) ? readdirSync(this.#directory) : [];
  }
}

/** Skips a line that a crash has cut off. The agent of such a line was not reset. */
async function* linesOf(path: string): AsyncIterable<readonly [line: string, value: object]> {
  if (!existsSync(path)) return;
  for await (const line of createInterface({ input: createReadStream(path) })) {
    const value = parseJson(line);
    if (typeof value === "object" && value !== null) yield [`${line}\n`, value];
  }
}

/** An agent is copied twice if its worker dies during the reset. The later copy counts. */
async function agentsIn(path: string): Promise<Map<string, string[]>> {
  const agents = new Map<string, string[]>();
  for await (const [line, value] of linesOf(path)) {
    const { kind, key, table } = value as Record<string, string | undefined>;
    if (table === undefined) agents.set(`${kind}:${key}`, [line]);
    else agents.get(`${kind}:${key}`)?.push(line);
  }
  return agents;
}

async function append(path: string, texts: readonly string[]): Promise<void> {
  const file = await open(path, "a", 0o600);
  const { size } = await file.stat();
  try {
    await writeFile(file, texts);
    await file.datasync();
  } catch (error) {
    await file.truncate(size);
    throw error;
  } finally {
    await file.close();
  }
}

/** Keeps the file's time, by which it expires. */
async function rewrite(path: string, texts: readonly string[]): Promise<void> {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return;
  const part = `${path}.part`;
  await rm(part, { force: true });
  await append(part, texts);
  await utimes(part, stats.atime, stats.mtime);
  await rename(part, path);
}
