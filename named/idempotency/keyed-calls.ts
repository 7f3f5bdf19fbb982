/** Calls with an `idempotencyKey`. Their results are rows of the agent, so they commit with the call and move with it. */
import { createHash } from "node:crypto";
import { MeshError } from "../../api/actor/errors.ts";
import { isRefusal } from "../../api/actor/refusal.ts";
import { wallNowMs } from "../../platform/clock.ts";
import type { ActionFunction } from "../catalog.ts";
import { ActionScope } from "../tables/action-scope.ts";
import { AgentTable, type TableParts } from "../tables/agent-table.ts";
import type { NamedThread } from "../thread.ts";
import type { Transaction } from "../transaction.ts";

const DAY_MS = 86_400_000;
/** Expired results that each new one deletes. */
const PURGED = 8;

interface StoredResult {
  /** A hash of the arguments. */
  readonly digest: string;
  readonly result: unknown;
}

/** An action that returns the stored result of `key`, or else runs and stores its own. Rejects with MESH_KEY_REUSED. */
export function onceByKey(
  parts: TableParts & { readonly thread: NamedThread },
  transaction: Transaction,
  key: string,
  action: ActionFunction,
): ActionFunction {
  const table = new AgentTable<string, StoredResult>(
    parts,
    new ActionScope(parts.thread, transaction),
    "#results",
  );
  return async (ctx, ...args) => {
    // A row's key begins with its day, so the expired ones come first.
    const today = Math.floor(wallNowMs(ctx.clock) / DAY_MS);
    const dayOf = (offset: number): string => String(today + offset).padStart(7, "0");
    const id = digestOf(JSON.stringify([transaction.action, key]));
    const digest = digestOf(parts.codec.copyOf(args, "arguments"));
    // Tomorrow's too: the clock may have stepped back, or be that of another node.
    const [expired, ...found] = await Promise.all([
      table.list({ to: dayOf(-1), limit: PURGED }),
      ...[-1, 0, 1].map((offset) => table.get(dayOf(offset) + id)),
    ]);
    const first = found.find((each) => each !== undefined);
    if (first?.digest === digest) return first.result;
    if (first !== undefined) {
      const text = `idempotencyKey: ${transaction.action} of ${ctx.address} has had this key with other arguments; use a new key for each request`;
      throw new MeshError("MESH_KEY_REUSED", text);
    }
    transaction.idempotencyKey = key;
    const result = await action(ctx, ...args);
    if (isRefusal(result)) return result;
    for (const [old] of expired) table.delete(old);
    table.set(dayOf(0) + id, { digest, result });
    return result;
  };
}

function digestOf(data: string | Uint8Array): string {
  return createHash("sha256").update(data).digest("base64").slice(0, 22);
}
