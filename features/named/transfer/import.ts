/**
 * Imports agents in two phases: the source is validated and copied to a temporary file (the spool), and then each agent
 * is committed.
 *
 * - When the mesh stops, an import that is still checking its source rejects with `MESH_STOPPED`. So does an export,
 *   when you read its next line. The stop waits for neither. To end a `pipeline` whose destination has stalled, give it
 *   a `signal`.
 * - An export has the rows of a table that the kind no longer declares, and an import refuses them. Declare the table,
 *   or remove those lines.
 * - Each agent is imported wholly or not at all. Rows beyond 8 MiB are first staged in the store, which needs room for
 *   up to two more copies of them. Staging raises the revision of an agent in a running app, even if the import then
 *   fails.
 */

import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import type {
  ImportOptions,
  ImportResult,
  ImportSource,
} from "../../../base/api/named/transfer.ts";
import { turnOfEventLoop } from "../../../base/platform/scheduler.ts";
import { isAbsentIn } from "../queries/fields.ts";
import { isKnownFormat, readHead } from "../state/record.ts";
import { isDamaged } from "../stores/damage.ts";
import { appendWrites, KEEP_ROWS, type Row, sizeOfWrite } from "../stores/row-writes.ts";
import { isUnchangedRecord } from "../unchanged-agents.ts";
import { DuplicateLines } from "./duplicates.ts";
import { LineParser } from "./line-parser.ts";
import type { ImportedAgent, ImportMode, LineProblem, TransferPorts } from "./ports.ts";
import { conflictOf, migratedRevision } from "./replacement.ts";
import { PAGE_AGENTS } from "./selection.ts";
import { sourceLines } from "./source-lines.ts";
import { Spool, type SpooledBlock } from "./spool.ts";
import { HOW_TO_FINISH } from "./unfinished.ts";

/** A batch of agents, and a page of one agent's rows, ends once it has this many bytes. */
const BATCH_BYTES = 256 * 1024;
/** Lines that are read before the event loop gets a turn. */
const LINES_PER_TURN = 256;

/** An agent with the pages of its rows. */
interface Entry {
  agent: ImportedAgent;
  readonly pages: SpooledBlock[];
}

/** The source after its check. */
interface CheckedSource extends ImportResult {
  /** The blocks in the spool. Each block is an encoded list of {@link Entry}. */
  readonly batches: readonly SpooledBlock[];
}

/** See `AgentTransfer.import`. */
export async function importAgents(
  ports: TransferPorts,
  source: ImportSource,
  options: ImportOptions,
): Promise<ImportResult> {
  const { replace, force } = options;
  if (force && !replace)
    throw new InvalidOptionError("replace", replace, "true, because force is given");
  const mode = force ? "force" : replace ? "replace" : "create";
  using spool = new Spool(ports.directory);
  // A stop ends the check, whose source may be silent. While writing, the calls fail, and the error counts the agents.
  const signal = AbortSignal.any(
    [options.signal, ports.stopping].filter((each) => each !== undefined),
  );
  const { batches, ...counts } = await checkSource(ports, spool, source, mode, {
    ...options,
    signal,
  });
  if (options.dryRun) return counts;
  return { ...counts, replaced: await writeAgents(ports, spool, batches, mode, options) };
}

async function checkSource(
  ports: TransferPorts,
  spool: Spool,
  source: ImportSource,
  mode: ImportMode,
  { as, signal, onProgress }: ImportOptions,
): Promise<CheckedSource> {
  const parser = new LineParser(await ports.kinds(), ports.codec, as);
  const duplicates = new DuplicateLines(spool);
  const checked = { agents: 0, rows: 0, replaced: 0, batches: [] as SpooledBlock[] };
  const entries: Entry[] = [];
  const rows: Row[] = [];
  let [line, batchBytes, rowBytes] = [0, 0, 0];

  function endPage(): void {
    if (rows.length > 0)
      entries.at(-1)?.pages.push(spool.add(appendWrites(KEEP_ROWS, rows.splice(0))));
    rowBytes = 0;
  }

  async function endBatch(): Promise<void> {
    endPage();
    const batch = entries.splice(0);
    if (batch.length === 0) return;
    checked.replaced += await checkAgents(ports, batch, mode);
    checked.batches.push(spool.add(ports.codec.view(ports.codec.encode(batch, "import"))));
    checked.agents += batch.length;
    batchBytes = 0;
    onProgress?.({ phase: "checking", agents: checked.agents });
  }

  await ports.settle();
  for await (const given of sourceLines(source, signal)) {
    if (++line % LINES_PER_TURN === 0) await turnOfEventLoop();
    signal?.throwIfAborted();
    let parsed: ReturnType<LineParser["parse"]>;
    try {
      parsed = parser.parse(given, line);
    } catch (error) {
      // Check the pending earlier lines first, so that the first mistake in the file is the one reported.
      await endBatch();
      throw refusal({ line, problem: thrownMessage(error, 1000) }, error);
    }
    if (parsed === undefined) continue;
    if ("name" in parsed) {
      if (entries.length === PAGE_AGENTS || batchBytes >= BATCH_BYTES) await endBatch();
      endPage();
      entries.push({ agent: parsed, pages: [] });
      batchBytes += parsed.calls.reduce((sum, { args }) => sum + args.length, parsed.state.length);
      duplicates.add(parsed.name, line);
    } else {
      duplicates.add(`${entries.at(-1)?.agent.line} ${parsed[0]}`, line);
      checked.rows++;
      rows.push(parsed);
      rowBytes += sizeOfWrite(...parsed);
      batchBytes += sizeOfWrite(...parsed);
      if (rowBytes >= BATCH_BYTES) endPage();
    }
  }
  await endBatch();
  const twice = await duplicates.find();
  if (twice === undefined) return checked;
  throw refusal({
    line: twice.line,
    problem: `it is the same agent or row as line ${twice.earlier}`,
  });
}

/**
 * Throws MESH_IMPORT if one of the agents cannot be imported. Gives each the revision that its commit has to find,
 * and resolves to how many of them already exist.
 */
async function checkAgents(
  ports: TransferPorts,
  entries: readonly Entry[],
  mode: ImportMode,
): Promise<number> {
  const agents = entries.map(({ agent }) => agent);
  const [stored, check, kinds] = await Promise.all([
    ports.store.load(agents.map(({ name }) => name)),
    ports.check(agents),
    ports.kinds(),
  ]);
  let existing = 0;
  for (const [i, agent] of agents.entries()) {
    if ("problem" in check && agent.line === check.line) throw refusal(check);
    const { record, revision = 0, fields = "" } = stored[i] ?? {};
    if (record === undefined || isAbsentIn(fields)) continue;
    if (isDamaged(record))
      throw refusal({ line: agent.line, problem: `${agent.name} is damaged; destroy it first` });
    if (isUnchangedRecord(ports.codec, record)) continue;
    existing++;
    const { version = 1 } = kinds.find(({ name }) => name === kindOfName(agent.name)) ?? {};
    const now = { revision, version: isKnownFormat(record) ? readHead(record).version : version };
    const isOnlyMigrated =
      agent.revision !== undefined &&
      migratedRevision({ ...agent, revision: agent.revision }, now.version) === revision;
    const problem = conflictOf(isOnlyMigrated ? { ...agent, revision } : agent, revision, mode);
    if (problem !== undefined) throw refusal({ line: agent.line, problem });
    if (agent.revision !== undefined)
      entries[i].agent = { ...agent, revision: migratedRevision(now, version) };
  }
  return existing;
}

function refusal({ line, problem }: LineProblem, cause?: unknown): MeshError {
  const text = `line ${line}: ${problem.replace(/\.$/, "")}${problem.endsWith("?") ? "" : "."} Nothing was imported`;
  return new MeshError("MESH_IMPORT", text, cause === undefined ? {} : { cause });
}

/**
 * Commits the agents, and resolves to the number that replaced an existing agent. An agent that has changed since the
 * check fails without stopping the others.
 */
async function writeAgents(
  ports: TransferPorts,
  spool: Spool,
  batches: readonly SpooledBlock[],
  mode: ImportMode,
  { signal, onProgress }: ImportOptions,
): Promise<number> {
  let [written, replaced, failed] = [0, 0, 0];
  let first: { readonly line: number; readonly error: unknown } | undefined;
  let isBroken = false;
  function* read(pages: readonly SpooledBlock[]): Iterable<Uint8Array> {
    for (const page of pages) yield spool.read(page);
  }
  async function writeBatch(block: SpooledBlock): Promise<void> {
    const entries = ports.codec.decode(spool.read(block)) as Entry[];
    const outcomes = await Promise.allSettled(
      entries.map(({ agent, pages }) => ports.write(agent, read(pages), mode)),
    );
    for (const [i, outcome] of outcomes.entries()) {
      if (outcome.status === "fulfilled") {
        written++;
        if (outcome.value) replaced++;
      } else {
        failed++;
        first ??= { line: entries[i].agent.line, error: outcome.reason };
        isBroken ||= Object(outcome.reason).code !== "MESH_IMPORT";
      }
    }
    // This read waits for the store's queued writes, which slows the import to the store's pace. Otherwise imported
    // agents would pile up in memory and displace other agents.
    await ports.store.load([entries[0].agent.name]).catch(() => {});
    onProgress?.({ phase: "writing", agents: written });
  }
  function failure(problem: string, cause: unknown): MeshError {
    const rest = isBroken ? `, and the import stopped there. ${HOW_TO_FINISH}` : "";
    const text = `${problem.replace(/\.$/, "")}. Agents imported: ${written}; failed: ${failed}${rest}`;
    return new MeshError("MESH_IMPORT", text, { cause });
  }
  signal?.throwIfAborted();
  try {
    for (const block of batches) {
      if (isBroken) break;
      signal?.throwIfAborted();
      await writeBatch(block);
      // A stopped directory is written without waiting for I/O, which would keep Ctrl-C from being handled.
      await turnOfEventLoop();
    }
  } catch (error) {
    isBroken = true;
    throw failure(thrownMessage(error, 1000), error);
  }
  if (first === undefined) return replaced;
  throw failure(`line ${first.line}: ${thrownMessage(first.error, 1000)}`, first.error);
}
