import { isDeepStrictEqual } from "node:util";
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { keyOfName } from "../../../base/api/named/name.ts";
import type { KindEntry } from "../catalog.ts";
import { pathsIn } from "../state/field-changes.ts";
import type { FirstField } from "../state/first-fields.ts";
import { readHead } from "../state/record.ts";
import { type Declaration, type DeclaredVersion, shortDigest } from "../stores/declared-fields.ts";
import { remoteStore } from "../stores/store-rpc.ts";
import type { WorkerParts } from "../worker-parts.ts";
import type { FieldCheckStart, FieldReport } from "./field-requests.ts";
import {
  mayHaveRenames,
  renameAmong,
  renameIn,
  type StoredState,
  stablePaths,
  tablesOf,
} from "./renames.ts";
import { sampleStates } from "./state-sample.ts";

type Parts = Pick<WorkerParts, "thread" | "codec" | "store" | "catalog" | "directory" | "callMain">;

/** Maximum sets of fields that a worker records for a kind whose `state()` depends on the key. */
const MAX_SHAPES = 16;

/**
 * A worker's part of the check for renamed fields and tables (`admin/field-check.ts`). The start compares the code with a
 * sample of the agents. Each load then compares it with its own agent, which the sample may have missed.
 */
export class RenameGuard {
  readonly #parts: Parts;
  /** Main serves a worker's own store only once the start has passed. */
  readonly #startParts: Parts;
  /** The kinds that may have a rename, with what their version has declared. Undefined until the start has passed. */
  #suspects: ReadonlyMap<KindEntry, DeclaredVersion> | undefined;
  #passed: Promise<void> = Promise.resolve();
  readonly #shapes = new Map<KindEntry, Set<readonly FirstField[]>>();

  /** Without a main thread, as in a warm-up, nothing is stored and so nothing is checked. */
  constructor(parts: Parts, hasMain: boolean) {
    this.#parts = parts;
    const store = remoteStore((read) => parts.callMain({ type: "read for field check", read }));
    this.#startParts = { ...parts, store };
    this.#suspects = hasMain ? undefined : new Map();
  }

  /** Whether the start's check has passed. */
  get hasPassed(): boolean {
    return this.#suspects !== undefined;
  }

  /** Takes part in the start's check. Call it once, before any load. */
  start(): void {
    if (this.hasPassed) return;
    this.#passed = this.#checkStart();
    // Main reports a failed check. Only the loads that wait for it need this rejection.
    this.#passed.catch(() => {});
  }

  /** Resolves when the start's check has passed. After a refusal it never settles, so waiting calls stay in the journal. */
  whenPassed(): Promise<void> {
    return this.#passed;
  }

  /** Whether an agent needs {@link check} before its first action. */
  mustCheck(kind: KindEntry, lacksFields: boolean): boolean {
    const mayHaveNewNames = lacksFields || kind.outline.tables !== undefined;
    return mayHaveNewNames && (this.#suspects?.has(kind) ?? true);
  }

  /** Describes the rename that an agent shows; undefined if there is none. Rejects with the store's error. */
  async check(kind: KindEntry, agent: StoredState): Promise<string | undefined> {
    const declared = this.#suspects?.get(kind);
    return declared && renameIn(this.#parts, kind, declared, agent);
  }

  /** Records the fields of a new agent, if its kind's `state()` depends on the key and so was not called at the start. */
  onCreated(kind: KindEntry, key: string, fields: readonly FirstField[]): void {
    if (kind.usualState !== undefined) return;
    const shapes = this.#shapes.get(kind) ?? new Set();
    this.#shapes.set(kind, shapes);
    if (shapes.has(fields) || shapes.size >= MAX_SHAPES) return;
    if ([...shapes].some((each) => isDeepStrictEqual(each, fields))) return;
    shapes.add(fields);
    const { codec, thread, callMain } = this.#parts;
    const declaration = declarationOf(kind, stablePaths(codec, kind, key));
    callMain({ type: "declare fields", kind: kind.name, declaration }).catch((error) => {
      shapes.delete(fields);
      const details = { kind: kind.name, error: thrownMessage(error, 500) };
      thread.ports.log.warn(details, "a kind's fields could not be stored; its next agent retries");
    });
  }

  async #checkStart(): Promise<void> {
    const { catalog, codec, callMain } = this.#parts;
    const { kinds, isOver } = (await callMain({ type: "await field check" })) as FieldCheckStart;
    const known = new Map<KindEntry, DeclaredVersion | undefined>();
    for (const kind of catalog.entries.filter(({ remote }) => remote === undefined)) {
      const declared = kinds.get(kind.name)?.versions.find((each) => each.version === kind.version);
      known.set(kind, declared);
    }
    const suspects = new Map<KindEntry, DeclaredVersion>();
    for (const [kind, declared] of known)
      if (declared && mayHaveRenames(codec, kind, declared)) suspects.set(kind, declared);
    if (!isOver) await callMain(await this.#report(known, suspects));
    this.#suspects = suspects;
  }

  async #report(
    known: ReadonlyMap<KindEntry, DeclaredVersion | undefined>,
    suspects: ReadonlyMap<KindEntry, DeclaredVersion>,
  ): Promise<FieldReport> {
    const { directory, thread } = this.#parts;
    const orphans = [...directory.activations].flatMap(({ kind, snapshot }) =>
      kind === undefined && snapshot !== undefined ? [snapshot] : [],
    );
    const report = { type: "fields checked", worker: thread.view.thread, orphans } as const;
    const declarations: [string, Declaration][] = [];
    try {
      for (const [kind, declared] of known) {
        const needsSample = declared === undefined || suspects.has(kind);
        const sample = needsSample ? await this.#sample(kind, declared) : [];
        const rename = await this.#renameOf(kind, declared, sample);
        if (rename !== undefined) return { ...report, outcome: { rename } };
        declarations.push([kind.name, this.#declarationAtStart(kind, sample)]);
      }
      return { ...report, outcome: { declarations } };
    } catch (error) {
      return { ...report, outcome: { storeError: thrownMessage(error, 500) } };
    }
  }

  #sample(kind: KindEntry, declared: DeclaredVersion | undefined): Promise<StoredState[]> {
    // With a declaration each agent is judged alone, so one worker is enough for the stored ones.
    const withStored = declared === undefined || this.#parts.thread.view.thread === 1;
    return sampleStates(this.#startParts, kind, {
      withStored,
      withMigrated: declared !== undefined,
    });
  }

  async #renameOf(
    kind: KindEntry,
    declared: DeclaredVersion | undefined,
    sample: readonly StoredState[],
  ): Promise<string | undefined> {
    if (declared === undefined) return renameAmong(this.#startParts, kind, sample);
    const renames = await Promise.all(
      sample.map((agent) => renameIn(this.#startParts, kind, declared, agent)),
    );
    return renames.find((rename) => rename !== undefined);
  }

  #declarationAtStart(kind: KindEntry, sample: readonly StoredState[]): Declaration {
    const { codec } = this.#parts;
    if (kind.usualState !== undefined)
      return declarationOf(kind, pathsIn(codec.decode(kind.usualState)));
    // A function that takes the key is called only with the keys of real agents.
    const keys = sample.map(({ record }) => keyOfName(readHead(record).name));
    const shapes = new Map<string, string[]>();
    for (const key of keys) {
      const paths = stablePaths(codec, kind, key);
      if (shapes.size < MAX_SHAPES) shapes.set(paths.join(), paths);
    }
    return declarationOf(kind, [...shapes.values()].flat());
  }
}

function declarationOf(kind: KindEntry, paths: readonly string[]): Declaration {
  const { version, usualState } = kind;
  return {
    version,
    fields: paths.map(shortDigest),
    tables: tablesOf(kind),
    firstStates: usualState === undefined ? [] : [shortDigest(usualState)],
  };
}
