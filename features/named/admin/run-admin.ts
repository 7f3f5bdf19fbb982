import { printed } from "../../../actors/inspection/printed.ts";
import { coordinatorOfName } from "../../../actors/thread/addresses.ts";
import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import { knownOptions } from "../../../base/api/actor/known-options.ts";
import type { DeadLetters } from "../../../base/api/mesh/dead-letter-api.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import type { AgentDetails } from "../../../base/api/named/named-agents.ts";
import type {
  RunDetails,
  RunEntry,
  RunQuery,
  RunSummary,
  Runs,
} from "../../../base/api/named/runs.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import { callOf, fieldsOf, type HeaderFields } from "../calls/call-header.ts";
import { type Caller, outlineIn } from "../calls/stubs.ts";
import type { MainParts } from "../main.ts";
import { anyValueOf, rangesOf } from "../queries/conditions.ts";
import { RUNS_FIELD } from "../queries/fields.ts";
import { unreceivedIn } from "../runs/signals.ts";
import { hasExpired } from "../runs/stored/kept-runs.ts";
import {
  CANCEL,
  type Entry,
  isOfRun,
  isReceipt,
  RESUME,
  type RunRecord,
} from "../runs/stored/records.ts";
import { RunRows } from "../runs/stored/run-rows.ts";
import { StoredErrors } from "../runs/stored/stored-errors.ts";
import { warnOfDamage } from "../stores/damage.ts";
import { rangeAfter } from "../stores/ordered-keys.ts";
import { KEEP_ROWS } from "../stores/row-writes.ts";
import { PendingRows } from "../tables/pending-rows.ts";

const STATUSES: readonly unknown[] = ["open", "retrying", "failed", "cancelled"];
/**
 * `PAGE`: agents in one request to the store. `MAX_SHOWN`: maximum history entries shown of one run. `TEXT`: maximum
 * characters shown of each value.
 */
const PAGE = 64;
const MAX_SHOWN = 1000;
const TEXT = 200;

/** The dependencies of {@link runAdmin}. */
export interface RunAdminParts extends MainParts {
  readonly caller: Pick<Caller, "oneWay" | "expedite">;
  /** Resolves when every worker has written its runs to the store. */
  sync(): Promise<void>;
  /** Asks the agent's worker for the agent's details, such as the progress of its run. */
  details(agent: string): Promise<AgentDetails>;
  /** The dead letters of all nodes. */
  deadLetters(): Pick<DeadLetters, "list" | "replay">;
}

/** Reads runs from the store, so that looking at them needs no turn of their agents, and sends those agents commands. */
export function runAdmin(parts: RunAdminParts): Runs {
  const { main, store, codec, kinds, caller, sync } = parts;
  const errors = new StoredErrors(codec, undefined, () => {});

  /** Pages of the agents that may have runs. */
  async function* agentPages(agent: string | undefined): AsyncGenerator<readonly string[]> {
    if (agent !== undefined && (typeof agent !== "string" || agent === ""))
      throw new InvalidOptionError("agent", agent, "a kind, or kind:key");
    const isOne = agent?.includes(":") === true && agent !== `${kindOfName(agent)}:*`;
    const outlines =
      agent === undefined
        ? kinds()
        : [outlineIn(kinds(), agent.includes(":") ? kindOfName(agent) : agent)];
    await sync();
    if (isOne) return yield [agent];
    for (const { name } of outlines) {
      let [range] = rangesOf(name, anyValueOf(RUNS_FIELD), PAGE);
      for (let isFull = true; isFull;) {
        const hits = await store.scanIndex(range);
        yield hits.map(([, each]) => each);
        isFull = hits.length === PAGE;
        if (isFull) range = rangeAfter(range, hits[PAGE - 1][0]);
      }
    }
  }

  async function recordsOf(name: string): Promise<RunRecord[]> {
    const { clock } = main.thread.ports;
    return (await rowsOf(name).records())
      .filter((record) => isOfRun(record) && !hasExpired(record, clock))
      .sort((a, b) => a.startedMs - b.startedMs);
  }

  function rowsOf(name: string): RunRows {
    const activation = { name, rows: new PendingRows(KEEP_ROWS, 0) };
    return new RunRows(parts, { activation });
  }

  async function find(agent: string, id: string): Promise<RunRecord> {
    if (typeof agent !== "string" || !agent.includes(":"))
      throw new InvalidOptionError("agent", agent, "kind:key");
    if (typeof id !== "string")
      throw new InvalidOptionError("id", id, "the id of a run, as runs.list() gives it");
    outlineIn(kinds(), kindOfName(agent));
    await sync();
    const record = (await recordsOf(agent)).find((each) => each.id === id);
    if (record !== undefined) return record;
    throw notFound(agent, id);
  }

  /** `received` is the entry of the signal that `entry` has received. */
  function entryOf(entry: Entry, depth: number, received: Entry | undefined): RunEntry {
    const { type, name, id, startedMs, endedMs, attempts, order, error, payload } = entry;
    const bytes = entry.bytes ?? payload;
    const value = received?.name ?? entry.value;
    const thrown = error && errors.decode(error);
    let result = bytes === undefined ? value : codec.decode(bytes);
    // The stored reply of a call or read has its value in the field `result`.
    if (bytes !== undefined && (type === "call" || type === "read")) result = Object(result).result;
    const text =
      thrown instanceof Error ? `${thrown.name}: ${thrown.message}` : printed(thrown, TEXT);
    return {
      type,
      name,
      depth,
      startedMs,
      attempts: Math.max(1, attempts),
      ...(type === "step" && id !== undefined && { id }),
      ...(endedMs !== undefined && { endedMs }),
      ...(error !== undefined && { error: text.slice(0, TEXT) }),
      ...(result !== undefined && { result: printed(result, TEXT) }),
      isKept: (order ?? payload) !== undefined,
    };
  }

  async function send(
    agent: string,
    { id, failures }: RunRecord,
    action: string,
    more?: HeaderFields,
  ): Promise<void> {
    const target = coordinatorOfName(main.thread.view.topology, agent);
    const call = callOf(agent, { run: id, failures, ...more }, action, []);
    const letters = parts.deadLetters();
    // List them first, because the attempt that the command starts may fail and get a new letter.
    const listed = letters.list({ target: agent, limit: Number.MAX_SAFE_INTEGER });
    const sent = caller.oneWay(target, call, { priority: 2 });
    caller.expedite?.(target, call, 2);
    await sent;
    // The run has had its command, so the replay of its letter only removes that from the list.
    for (const letter of listed.filter(({ run }) => run === id))
      await letters.replay(letter.id, letter.node).catch((error) => {
        const fields = { actor: agent, run: id, error: String(error) };
        main.thread.ports.log.warn(
          fields,
          "a run's outdated dead letter could not be removed; replay it",
        );
      });
  }

  return {
    async list(query: RunQuery = {}): Promise<RunSummary[]> {
      const known = { agent: "string", status: true, limit: true } as const;
      const { agent, status, limit = 100 } = knownOptions("options", query, known);
      if (status !== undefined && !STATUSES.includes(status))
        throw new InvalidOptionError("status", status, `one of ${STATUSES.join(", ")}`);
      if (!(Number.isInteger(limit) && limit >= 1))
        throw new InvalidOptionError("limit", limit, "a whole number from 1 up");
      const found: RunSummary[] = [];
      for await (const names of agentPages(agent)) {
        const records = await Promise.all(names.map((name) => recordsOf(name).catch(warnOfDamage)));
        for (const [i, name] of names.entries())
          for (const record of records[i] ?? [])
            if ((status ?? record.status) === record.status) found.push(summaryOf(name, record));
        if (found.length >= limit) break;
      }
      return found.slice(0, limit);
    },

    async show(agent: string, id: string): Promise<RunDetails> {
      const { record, call, entries: all } = await rowsOf(agent).load(await find(agent, id));
      // The run ended between `find` and `load`.
      if (call === undefined) throw notFound(agent, id);
      const byPosition = new Map(all.map((entry) => [entry.position, entry]));
      const depthOf = ({ parent }: Entry): number =>
        byPosition.has(parent) ? 1 + depthOf(byPosition.get(parent) as Entry) : 0;
      // Hide the children of a model request: they are only the events of its streamed answer.
      const entries = all.filter(({ parent }) => byPosition.get(parent)?.type !== "model");
      const receivedBy = (entry: Entry): Entry | undefined =>
        isReceipt(entry) ? byPosition.get(entry.value as number) : undefined;
      const awaited = all.flatMap(({ awaits = [], endedMs }) =>
        endedMs === undefined ? awaits : [],
      );
      const unreceived = new Set(unreceivedIn(all));
      const isWaiting = record.status === "open" && awaited.length > 0;
      const { address } = fieldsOf(call.header);
      const { progress }: AgentDetails = record.status === "open" ? await parts.details(agent) : {};
      return {
        ...summaryOf(agent, record),
        // Print the arguments on one line, because they are shown in the run's title.
        args: call.sealed ? "[encrypted]" : printed(call.args, TEXT).replace(/\n\s*/g, " "),
        ...(address !== undefined && { caller: address }),
        ...(progress !== undefined && { progress }),
        ...(isWaiting && { awaitedSignals: [...new Set(awaited)] }),
        history: entries.slice(-MAX_SHOWN).map((entry) => ({
          ...entryOf(entry, depthOf(entry), receivedBy(entry)),
          ...signalFieldsOf(entry, unreceived),
        })),
        shownMs: Math.round(wallNowMs(main.thread.ports.clock)),
        omitted: Math.max(0, entries.length - MAX_SHOWN),
      };
    },

    async cancel(agent: string, id: string): Promise<void> {
      const record = await find(agent, id);
      const { status, isCancelled, cancelNumber = 0 } = record;
      // If the run fails before this arrives, its count of failures no longer matches, so it is not deleted unseen.
      const again = status === "open" && isCancelled ? { cancelNumber: cancelNumber + 1 } : {};
      await send(agent, record, CANCEL, { ...again, isCommand: true });
    },

    async replay(agent: string, id: string): Promise<void> {
      const record = await find(agent, id);
      if (record.status === "open")
        throw new InvalidOptionError("id", id, "a run that is not open; this one is still running");
      await send(agent, record, RESUME);
    },
  };
}

function signalFieldsOf(
  entry: Entry,
  unreceived: ReadonlySet<Entry>,
): Pick<RunEntry, "delivery" | "timeoutAtMs"> {
  const { type, payload, dueMs = Number.POSITIVE_INFINITY } = entry;
  if (type === "receive" && Number.isFinite(dueMs)) return { timeoutAtMs: dueMs };
  if (type !== "signal") return {};
  if (payload === undefined) return { delivery: "dead letter" };
  return { delivery: unreceived.has(entry) ? "waiting" : "received" };
}

function notFound(agent: string, id: unknown): MeshError {
  const text = `${agent} has no run ${JSON.stringify(id)}; it may have ended, and \`runs\` lists the others`;
  return new MeshError("MESH_RUN_NOT_FOUND", text);
}

function summaryOf(agent: string, record: RunRecord): RunSummary {
  const { id, action, startedMs, failures, error, isCancelled, expiresMs, wakeMs } = record;
  return {
    agent,
    id,
    action,
    status: record.status as RunSummary["status"],
    startedMs,
    failures,
    ...(error !== undefined && { error }),
    ...(isCancelled && { isCancelled }),
    ...(wakeMs !== undefined && { wakeMs }),
    ...(expiresMs !== undefined && { expiresMs }),
  };
}
