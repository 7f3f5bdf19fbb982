/**
 * Calls with an `idempotencyKey`. Each result is stored in a hidden table of the agent, so it commits together with the
 * call, and moves with the agent to another node.
 */

import { createHash } from "node:crypto";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { Clock } from "../../../base/api/actor/ports.ts";
import { isRefusal } from "../../../base/api/actor/refusal.ts";
import { isConflict } from "../../../base/api/actor/result.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import { recentDatesMs, retentionDateMs } from "../../../base/platform/dates.ts";
import type { Activation } from "../activation.ts";
import type { HeaderFields } from "../calls/call-header.ts";
import type { ActionFunction } from "../catalog.ts";
import type { StateCodec } from "../state/state-codec.ts";
import { encodeScalar, HIGHEST, rangeAfter } from "../stores/ordered-keys.ts";
import { type Row, sizeOfWrite } from "../stores/row-writes.ts";
import { ActionScope } from "../tables/action-scope.ts";
import { AgentTable, type TableScope } from "../tables/agent-table.ts";
import { readRows } from "../tables/row-reader.ts";
import type { Transaction } from "../transaction.ts";
import type { WorkerParts } from "../worker-parts.ts";
import { startInRunQueue } from "./queued-start.ts";

type Parts = Pick<WorkerParts, "thread" | "codec" | "store">;

const TABLE = "#results";
const DAY_MS = 86_400_000;
/** A result is kept until the end of the next day, so for at most this long, ms. */
const MAX_KEPT_MS = 2 * DAY_MS;
/** Maximum number of expired results that are deleted each time a new result is stored. */
const PURGED = 8;
/** Bytes that a stored result counts against a user's quota in addition to its value. */
const ROW_BYTES = 100;
const PAGE_ROWS = 1024;

/** What a call with a key has returned. */
export interface StoredResult {
  /** A hash of the arguments. */
  readonly digest: string;
  readonly result: unknown;
  /** The result comes from a run that was cancelled, and whose action caught the cancellation and returned. */
  readonly wasCancelled?: true;
}

/**
 * Looks up an action's idempotency key. Returns the stored result, if any (`first`), the key of its table row without
 * the day prefix (`row`), and the keys of some expired rows (`expired`).
 */
async function lookUp(
  table: AgentTable<string, StoredResult>,
  clock: Clock,
  action: string,
  key: string,
): Promise<{ first: StoredResult | undefined; row: string; expired: string[] }> {
  // A row's key is its day followed by this id, so expired rows sort first.
  const id = rowIdOf([action, key]);
  // Look in tomorrow's rows too: a node whose clock is ahead may have written the row.
  const dates = recentDatesMs(clock, MAX_KEPT_MS);
  const days = new Set(dates.flatMap((ms) => [-1, 0, 1].map((offset) => dayOf(ms, offset))));
  const [expired, ...found] = await Promise.all([
    table.list({ to: dayOf(Math.min(...dates), -1), limit: PURGED }),
    ...Array.from(days, (day) => table.get(day + id)),
  ]);
  const first = found.find((each) => each !== undefined);
  return { first, row: id, expired: expired.map(([old]) => old) };
}

/**
 * The stored result for an idempotency key; undefined unless a call with that key has finished. Rejects with
 * MESH_STORE.
 */
export async function storedResultOf(
  parts: Parts,
  activation: Activation,
  action: string,
  key: string,
): Promise<StoredResult | undefined> {
  return (await findResult(parts, activation, [action, key])).first;
}

/** A call's action and its key. */
type CallKey = readonly [action: string, key: string];

/** Like {@link storedResultOf}, and also gives some `expired` rows for {@link storeResult}. */
export function findResult(
  parts: Parts,
  activation: Activation,
  [action, key]: CallKey,
): Promise<{ first: StoredResult | undefined; expired: string[] }> {
  const table = new AgentTable<string, StoredResult>(parts, { activation }, TABLE);
  return lookUp(table, parts.thread.ports.clock, action, key);
}

/** Stores the result of a call that runs no action, and deletes the `expired` rows. */
export function storeResult(
  parts: Parts,
  scope: TableScope,
  key: CallKey,
  stored: StoredResult,
  expired: readonly string[],
): void {
  const table = new AgentTable<string, StoredResult>(parts, scope, TABLE);
  for (const old of expired) table.delete(old);
  table.set(dayOf(wallNowMs(parts.thread.ports.clock)) + rowIdOf(key), stored);
}

/** Keeps a result that was stored at `storedMs` (since the epoch) for as long as one that is stored now. */
export function renewResult(
  parts: Parts,
  scope: TableScope,
  key: CallKey,
  stored: StoredResult,
  storedMs: number,
): void {
  const isToday = dayOf(storedMs) === dayOf(wallNowMs(parts.thread.ports.clock));
  if (!isToday) storeResult(parts, scope, key, stored, []);
}

/** The rows of an agent's results that have not expired; undefined if they exceed `maxBytes`. Rejects with MESH_STORE. */
export async function storedResultRows(
  { thread, store }: Parts,
  activation: Activation,
  maxBytes: number,
): Promise<Row[] | undefined> {
  const table = encodeScalar(TABLE);
  const from = table + encodeScalar(dayOf(retentionDateMs(thread.ports.clock, MAX_KEPT_MS), -1));
  const rows: Row[] = [];
  let range = { from, to: table + HIGHEST, reverse: false, limit: PAGE_ROWS };
  for (let bytes = 0; bytes <= maxBytes;) {
    const page = await readRows(store, activation, range, undefined);
    if (page.length === 0) return rows;
    for (const [key, value] of page) {
      rows.push([key, new Uint8Array(value)]);
      bytes += sizeOfWrite(key, value);
    }
    range = rangeAfter(range, page[page.length - 1][0]);
  }
  return undefined;
}

function rowIdOf(key: CallKey): string {
  return digestOf(JSON.stringify(key));
}

/**
 * Wraps `action` so that it runs once for each idempotency key: a repeated call returns the stored result. The wrapper
 * rejects with MESH_KEY_REUSED for other arguments, and with MESH_CLIENT_LIMIT if the user's quota is used up.
 */
export function onceByKey(
  parts: Parts,
  transaction: Transaction,
  { idempotencyKey, isRunCall, mustJoin, quota }: HeaderFields,
  action: ActionFunction,
): ActionFunction {
  const { thread, codec } = parts;
  const scope = new ActionScope(thread, transaction);
  const table = new AgentTable<string, StoredResult>(parts, scope, TABLE);
  // The same table has one row for each user and day, with the bytes of that user's results. It expires with those
  // results.
  const usage = new AgentTable<string, number>(parts, scope, TABLE);
  return async (ctx, ...args) => {
    const digest = isRunCall ? "" : argumentsDigest(codec, args);
    if (!isRunCall) transaction.argumentsDigest = digest;
    const nowMs = wallNowMs(ctx.clock);
    const { first, row, expired } = await lookUp(
      table,
      thread.ports.clock,
      transaction.action,
      idempotencyKey as string,
    );
    if (first !== undefined) {
      // Also accept a stored hash of the arguments with unsorted fields.
      const isSame =
        isRunCall ||
        first.digest === digest ||
        first.digest === digestOf(codec.copyOf(args, "arguments"));
      if (!isSame) throw keyReused(transaction.action, ctx.address);
      transaction.wasFirstCopyCancelled = first.wasCancelled === true;
      return first.result;
    }
    if (mustJoin && transaction.run?.stored === undefined) {
      const text = `the run of ${transaction.action} was deleted when ${ctx.address} was reset or destroyed; its finished steps were not undone`;
      throw new MeshError("MESH_RUN_NOT_FOUND", text);
    }
    const used = (quota && (await usage.get(dayOf(nowMs) + quota.owner))) ?? 0;
    // The quota applies only to new calls, so that a resumed run is not refused halfway.
    if (quota !== undefined && used >= quota.maxBytes && transaction.run === undefined) {
      const text = `limits.maxResultBytes: ${ctx.address} stores at most ${quota.maxBytes} bytes of results for one user's idempotency keys in a day; return less, or retry tomorrow (UTC)`;
      throw new MeshError("MESH_CLIENT_LIMIT", text);
    }
    const result = await startInRunQueue(thread, transaction, () => action(ctx, ...args));
    if (isRefusal(result) || isConflict(result)) return result;
    transaction.isUnchangedCall = isRunCall === true && transaction.hasOnlyRead(codec);
    if (transaction.isUnchangedCall) return result;
    for (const old of expired) table.delete(old);
    // Store the result under the day on which the call ends, because a run may take longer than results are kept.
    const cancelled = transaction.run?.cancellation.isDelivered && { wasCancelled: true as const };
    table.set(dayOf(wallNowMs(ctx.clock)) + row, { digest, result, ...cancelled });
    if (quota !== undefined)
      usage.set(dayOf(nowMs) + quota.owner, used + ROW_BYTES + codec.encode(result, "result"));
    return result;
  };
}

/** The error for an idempotency key that was already used with different arguments. */
export function keyReused(action: string, name: string): MeshError {
  const text = `idempotencyKey: ${action} of ${name} was already called with this key and other arguments; use a new key for each request`;
  return new MeshError("MESH_KEY_REUSED", text);
}

/** A hash of arguments that does not depend on the order of their objects' fields. */
export function argumentsDigest(codec: StateCodec, args: readonly unknown[]): string {
  return digestOf(codec.copyOf(sorted(args, new Map()), "arguments"));
}

/**
 * A copy of `value` with its objects' fields sorted. `copies` has the objects already visited, for shared and circular
 * references.
 */
function sorted(value: unknown, copies: Map<object, unknown>): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (copies.has(value)) return copies.get(value);
  const isPlain = [Object.prototype, null].includes(Object.getPrototypeOf(value));
  if (!isPlain && !Array.isArray(value) && !(value instanceof Map || value instanceof Set))
    return value;
  const copy: unknown[] = [];
  copies.set(value, copy);
  const items = isPlain
    ? Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))
    : (value as Iterable<unknown>);
  copy.push(isPlain ? "Object" : value.constructor.name);
  for (const item of items) copy.push(sorted(item, copies));
  return copy;
}

function dayOf(nowMs: number, offset = 0): string {
  return String(Math.floor(nowMs / DAY_MS) + offset).padStart(7, "0");
}

function digestOf(data: string | Uint8Array): string {
  return createHash("sha256").update(data).digest("base64").slice(0, 22);
}
