/**
 * What the store knows of a kind's code: the fields of `state()` and the tables that each `version` has had. It is JSON in
 * a record with a reserved name, so all nodes share it, and it follows backups.
 */
import { createHash } from "node:crypto";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { isDamaged } from "./damage.ts";
import { type AgentStore, RESERVED_PREFIX, type StoreAccess } from "./store.ts";

/** The reserved kind of these records. Their keys are the names of the user's kinds. */
export const DECLARED_KIND: string = `${RESERVED_PREFIX}kinds.declared`;
const FORMAT = 1;
/** Maximum versions of one kind. The one that has gone longest without a change is forgotten. */
const MAX_VERSIONS = 16;
/** Maximum entries of each list of one version. Further ones are not recorded. */
const MAX_NAMES = 1024;
const DIGEST_LENGTH = 11;

/** What the code of a kind declares. */
export interface Declaration {
  readonly version: number;
  /** The {@link shortDigest} of each field's path. A name may come from a key, which must not outlive its agent. */
  readonly fields: readonly string[];
  readonly tables: readonly string[];
  /** The {@link shortDigest} of the encoded first state, if that is the same for all agents. */
  readonly firstStates: readonly string[];
}

/** All declarations of one version, added up. */
export interface DeclaredVersion extends Declaration {
  /** The tables of the version's first declaration. */
  readonly firstTables: readonly string[];
}

/** The record of one kind. */
export interface DeclaredKind {
  readonly versions: readonly DeclaredVersion[];
  /** Set while the code lacks the kind: the number of its stored agents when a start found that none has data. */
  readonly emptyAgents?: number;
}

/** A hash that is short enough for a list of them. */
export function shortDigest(data: string | Uint8Array): string {
  return createHash("sha256").update(data).digest("base64url").slice(0, DIGEST_LENGTH);
}

/** The records of these kinds, in their order. A kind without one has no versions. */
export async function loadDeclared(
  store: StoreAccess,
  kinds: readonly string[],
): Promise<DeclaredKind[]> {
  const stored = await store.load(kinds.map(nameOf));
  return kinds.map((kind, i) => parse(kind, stored[i]?.record));
}

/** Changes a kind's record, and starts again if another node has changed it meanwhile. */
export async function updateDeclared(
  store: AgentStore,
  kind: string,
  change: (declared: DeclaredKind) => DeclaredKind,
): Promise<void> {
  const name = nameOf(kind);
  for (;;) {
    const expected = (await store.load([name]))[0]?.record;
    const text = JSON.stringify({ format: FORMAT, ...change(parse(kind, expected)) });
    const record = new TextEncoder().encode(text);
    if (expected !== undefined && Buffer.compare(record, expected) === 0) return;
    const [isSwapped] = await store.swap([{ name, expected, record }]);
    if (isSwapped) return;
  }
}

/** Deletes all records, from a store that is about to get the agents of another mesh. */
export async function forgetDeclared(store: AgentStore): Promise<void> {
  const count = (await store.counts())[DECLARED_KIND] ?? 0;
  if (count === 0) return;
  const names = await store.names(DECLARED_KIND, undefined, count);
  const stored = await store.load(names);
  await store.swap(
    names.map((name, i) => ({ name, expected: stored[i]?.record, record: undefined })),
  );
}

/** The record of a kind whose running code has made this declaration. */
export function withDeclaration({ versions }: DeclaredKind, next: Declaration): DeclaredKind {
  const earlier = versions.find(({ version }) => version === next.version);
  const merged: DeclaredVersion = {
    version: next.version,
    fields: union(earlier?.fields, next.fields),
    tables: union(earlier?.tables, next.tables),
    // A first state with a date or a random id differs at each start, so only the latest is kept with the earliest.
    firstStates: union(earlier?.firstStates.slice(0, 1), next.firstStates),
    firstTables: earlier?.firstTables ?? next.tables,
  };
  if (JSON.stringify(merged) === JSON.stringify(earlier)) return { versions };
  const others = versions.filter((each) => each !== earlier);
  return { versions: [...others, merged].slice(-MAX_VERSIONS) };
}

function union(earlier: readonly string[] = [], added: readonly string[]): string[] {
  return [...new Set([...earlier, ...added])].slice(0, MAX_NAMES);
}

function nameOf(kind: string): string {
  return `${DECLARED_KIND}:${kind}`;
}

function parse(kind: string, record: Uint8Array | undefined): DeclaredKind {
  // The store reports its damage. Without a record, a start compares the code with the stored states instead.
  if (record === undefined || isDamaged(record)) return { versions: [] };
  const { format, ...declared } = JSON.parse(new TextDecoder().decode(record));
  if (format === FORMAT) return declared;
  const text = `the stored list of the fields of ${kind} has format ${format}, which only a later release of mesh-30k reads`;
  throw new MeshError("MESH_STORE", text);
}
