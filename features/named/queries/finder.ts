import type { IndexProgress } from "../../../actors/thread/control-requests.ts";
import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import type { GroupOrigin } from "../../../base/api/named/client-port.ts";
import type { KindOutline } from "../../../base/api/named/named-agents.ts";
import type { FindOptions } from "../../../base/api/named/queries.ts";
import { addressOf } from "../../../base/coordination/topology/address.ts";
import { coordinatorOf } from "../../../base/coordination/topology/topology.ts";
import { untilAborted } from "../../../base/platform/until-aborted.ts";
import { checkOptions } from "../../client/options.ts";
import { allowedKeys } from "../access/allowed-keys.ts";
import { CALL_TIMEOUT_MS } from "../calls/calls.ts";
import type { MainParts, NamedMain } from "../main.ts";
import { UNCONFIRMED_JOURNAL } from "../stores/unconfirmed-journal.ts";
import { hasUser, userOf } from "../users.ts";
import { anyValueOf, meets, parseWhere, rangesOf } from "./conditions.ts";
import { checkedField, decodeFields, indexedKind, scalarOf } from "./fields.ts";
import { type Found, inOrder, positionOf, type Query, scanIndex } from "./index-scan.ts";

/** How long a worker waits for an index build before it reports progress, and the timeout of that request, ms. */
const WAIT_MS = 500;
const ANSWER_MS = 5000;

const BOOLEAN = ["true or false", (value: unknown) => typeof value === "boolean"] as const;
const COUNT = [
  "a whole number from 0 up",
  (value: unknown) => typeof value === "number" && value >= 0 && Math.floor(value) === value,
] as const;

/** The rules for `FindOptions`. */
export const FIND_RULES: Parameters<typeof checkOptions>[1] = {
  orderBy: ["the name of a field", (value) => typeof value === "string"],
  reverse: BOOLEAN,
  after: ["a match of the previous page", (value) => typeof Object(value).key === "string"],
  user: ["a user", () => true],
  limit: COUNT,
  timeoutMs: COUNT,
  partial: BOOLEAN,
  signal: ["an AbortSignal", (value) => value instanceof AbortSignal],
};

/** `NamedAccess.find` on main: has every worker store its changed fields, and then reads the store's index. */
export async function* findAgents(
  parts: MainParts,
  outline: KindOutline,
  where: unknown = {},
  options: FindOptions = {},
  origin?: GroupOrigin,
): AsyncGenerator<Found, void, void> {
  checkOptions(options, FIND_RULES);
  const { orderBy, reverse = false, limit = Number.POSITIVE_INFINITY, signal } = options;
  const conditions = parseWhere(where);
  const used = conditions.map(({ field }) => field);
  if (orderBy !== undefined) used.push(checkedField("orderBy", orderBy));
  const after = cursorOf(options);
  const asker = origin ?? userOf(options);
  signal?.throwIfAborted();
  // Even a query without conditions needs nodes that have an index of the kind.
  const needed = used.length > 0 ? used : outline.index?.slice(0, 1);
  if (outline.remote !== true)
    await untilAborted(syncIndex(parts, outline, options, needed), signal ? [signal] : []);
  if (limit === 0) return;
  let count = 0;
  const query = { kind: indexedKind(outline), conditions, orderBy, reverse, after, signal };
  // The rule needs each agent's state, so check no more matches than the limit, and then twice as many each time.
  let batch = limit;
  for await (const page of scanIndex(parts.store, query))
    for (; page.length > 0; batch *= 2) {
      const some = page.splice(0, batch);
      const visible = hasUser(asker)
        ? await visibleMatches(parts.main, outline, asker, some, query)
        : some;
      for (const found of visible) {
        yield found;
        if (++count === limit) return;
      }
    }
  if (count === 0) await checkFields(parts, outline, used);
}

/**
 * The matches that a user may see. Their fields come from the state that the `allow` rule checked, because the index
 * may be older.
 */
export async function visibleMatches(
  main: NamedMain,
  outline: KindOutline,
  origin: GroupOrigin,
  page: Found[],
  query: Query,
): Promise<Found[]> {
  const keys = page.map(({ key }) => key);
  const allowed = await allowedKeys(main, outline, origin, keys, {});
  const current = page.flatMap((found) => {
    const json = allowed.get(found.key);
    if (!json) return json === undefined ? [] : found;
    const fields = decodeFields(json);
    return meets(fields, query.conditions) ? { key: found.key, fields } : [];
  });
  return inOrder(current, query);
}

function unwritten(kind: string, reason: string): MeshError {
  return new MeshError("MESH_STORE", `the index of ${kind} cannot be written: ${reason}`);
}

/** Resolves when the store has the index fields of every worker. Rejects as `find` does. */
export async function syncIndex(
  { main, store }: MainParts,
  { name: kind, index }: Pick<KindOutline, "name" | "index">,
  { timeoutMs = CALL_TIMEOUT_MS, partial, signal }: FindOptions,
  fields: readonly string[] = [],
): Promise<void> {
  if (index === undefined) throw noIndex(kind);
  const { view, ports } = main.thread;
  const untilMs = ports.clock.nowMs() + timeoutMs;
  const leftMs = (): number => Math.max(0, untilMs - ports.clock.nowMs());
  const sync = async (sector: number): Promise<void> => {
    const target = coordinatorOf(view.topology, sector);
    let progress: IndexProgress | undefined;
    do {
      const request = {
        verb: "sync-index",
        kind,
        sector,
        fields,
        waitMs: partial ? 0 : Math.min(WAIT_MS, leftMs()),
      } as const;
      progress = (await main.requests.ask(target, request, ANSWER_MS)) as typeof progress;
      if (progress?.storeError !== undefined) {
        // An unconfirmed journal passes, so ask again. The worker answers after its next attempt to write.
        if (progress.storeError !== UNCONFIRMED_JOURNAL) throw unwritten(kind, progress.storeError);
      } else if (progress !== undefined && (progress.isComplete || partial)) return;
      // Probe the store, so that an outage rejects the query now. The worker would only keep waiting for the store.
      await store.names(kind, undefined, 1);
    } while (leftMs() > 0 && signal?.aborted !== true && main.isRunning);
    if (progress?.storeError !== undefined) throw unwritten(kind, progress.storeError);
    if (progress === undefined)
      throw new MeshError(
        "MESH_SECTOR_SILENT",
        `${addressOf(view.topology, target)} did not store the index fields of ${kind} in time; retry when its worker or node is back`,
      );
    throw new MeshError(
      "MESH_INDEX_INCOMPLETE",
      `the index of ${kind} is not complete yet, after ${progress.checked} agents; retry, raise timeoutMs, or pass partial: true`,
    );
  };
  // Ask each local worker once, for all its sectors. Sectors on other nodes are asked one by one, because their workers
  // are not known here.
  const threads = Array.from(
    { length: view.topology.sectors },
    (_, sector) => view.placement[coordinatorOf(view.topology, sector)],
  );
  await Promise.all(
    threads.map(
      (thread, sector) => (thread === 0 || thread !== threads[sector - 1]) && sync(sector),
    ),
  );
}

/** The error for a query of a kind without `index`. */
export function noIndex(kind: string): MeshError {
  const text = `${kind} has no index; give it one, such as index: (state) => ({ status: state.status })`;
  return new MeshError("MESH_NO_INDEX", text);
}

/**
 * Rejects with InvalidOptionError if the index lacks a field in `used`. A misspelt field would otherwise look like a
 * query without matches.
 */
export async function checkFields(
  { store }: MainParts,
  { name, index = [] }: KindOutline,
  used: readonly string[],
): Promise<void> {
  for (const field of used) {
    if (index.length === 0 || index.includes(field)) continue;
    if ((await store.countIndex(rangesOf(name, anyValueOf(field), 1)[0])) === 0)
      throw new InvalidOptionError(
        "field",
        field,
        `one in the index of ${name} (${index.join(", ")})`,
      );
  }
}

/** The position of the option `after`. Throws InvalidOptionError. */
export function cursorOf({ after, orderBy }: FindOptions): string | undefined {
  if (after === undefined) return undefined;
  if (orderBy === undefined)
    throw new InvalidOptionError("orderBy", orderBy, "a field, because after needs an order");
  const value = scalarOf(`after.fields.${orderBy}`, after.fields?.[orderBy]);
  return positionOf({ key: after.key, fields: { [orderBy]: value } }, orderBy);
}
