/** Checks a run for the mistakes that `docs/workflows.md` lists. */
import { isDeepStrictEqual } from "node:util";
import type { PendingSend } from "../../../actors/cell/commit.ts";
import { attempt, isPlainObject } from "../../../base/coordination/primitives/values.ts";
import type { PromiseUsers } from "../../../base/platform/promise-use.ts";
import { afterMicrotasks } from "../../../base/platform/scheduler.ts";
import type { ActionFunction } from "../catalog.ts";
import type { MistakeSite, Mistakes } from "../mistakes.ts";
import type { StateCodec } from "../state/state-codec.ts";
import type { Transaction } from "../transaction.ts";
import { watchFetches } from "./replayed-fetches.ts";
import { digestOf, type Entry, LONG_SLEEP_MS, type RunRecord } from "./stored/records.ts";

/** What this file needs of a `Run`. */
export interface CheckedRun {
  readonly transaction: Transaction;
  readonly codec: StateCodec;
  readonly mistakes: Mistakes;
  readonly unawaited: ReadonlyMap<unknown, () => string> | undefined;
  readonly format: number;
  openChecks: Set<() => void> | undefined;
  refuse(code: string, problem: string): void;
}

/** Fails the run if its action has returned without awaiting a step or `receive`. */
export function checkAwaited(run: CheckedRun): void {
  const problem = run.unawaited?.values().next().value;
  if (problem !== undefined) run.refuse("MESH_STEP_NOT_AWAITED", problem());
}

/**
 * Fails the run if it holds back `sends`, and all of its `waits` are long sleeps or `receive`s without a timeout. For
 * other `receive`s, see {@link checkExpiry}.
 */
export function checkHeldCalls(
  run: CheckedRun,
  [send]: readonly PendingSend[],
  waits: readonly Entry[],
): void {
  const isLong = ({ type, startedMs, dueMs }: Entry): boolean =>
    dueMs === undefined
      ? type === "receive"
      : type === "sleep" && dueMs - startedMs >= LONG_SLEEP_MS;
  if (waits.length === 0 || !waits.every(isLong)) return;
  const problem = `begins a long wait while it holds back ${nameOf(send)}, which leaves only when the run ends; await that call, or make it after the wait`;
  run.refuse("MESH_HELD_BACK", problem);
}

/**
 * Call it before the action learns that a `receive` has expired. Fails the run if it holds back an event or a one-way
 * call, which may be the request for that signal. A run of format 2 or less has begun without this rule.
 */
export function checkExpiry(run: CheckedRun, names: readonly string[], users: PromiseUsers): void {
  const [held] = heldMessages(run.transaction);
  if (held === undefined || run.format < 3) return;
  const problem =
    `has waited in vain for the signal ${names.join(" or ")}, while it held back ${held}, which leaves only when the run ends; ` +
    "ask through an awaited call of another agent, or send it after the wait";
  const check = (): void => {
    if (run.openChecks?.delete(check) && !users.haveAllLost) run.refuse("MESH_HELD_BACK", problem);
  };
  // Only the action's reaction shows whether the `receive` had lost a race, and so no longer matters.
  run.openChecks ??= new Set();
  run.openChecks.add(check);
  afterMicrotasks(check);
}

/** The names of the first one-way call and the first event that wait for the transaction's commit. */
function heldMessages({ sends, events, volatile }: Transaction): string[] {
  const [event] = [events?.events, events?.unheard, volatile?.events].flatMap((it) => it ?? []);
  return [sends && nameOf(sends[0]), event && `the event ${event.name}`].flatMap((it) => it ?? []);
}

function nameOf({ isTuple, message }: PendingSend): string {
  return isTuple ? `a one-way call of ${(message as unknown[])[0]}` : "a one-way message";
}

/** Call it when an operation takes an entry that was recorded for other arguments. */
export function reportOtherArguments({ mistakes, transaction }: CheckedRun, entry: Entry): void {
  const problem =
    `makes the ${entry.type} ${JSON.stringify(entry.name)} with other arguments in a replay, and gets the outcome of the earlier ones; ` +
    "return random values and outside data from a step, read the date with ctx.now(), and put a changed workflow into a new action";
  mistakes.report("MESH_REPLAY_DIFFERS", transaction, problem);
}

/** In a strict test mesh, makes a resumed action warn if it repeats a `fetch` with an effect outside its steps. */
export function checkingFetches(
  run: CheckedRun & { readonly isRepeating: boolean },
  action: ActionFunction,
): ActionFunction {
  const { mistakes, transaction } = run;
  if (!mistakes.isStrict) return action;
  const onFetch = (method: string, url: string): void => {
    if (!run.isRepeating) return;
    // The rest of a URL may be a secret.
    const to = URL.canParse(url) ? ` to ${new URL(url).origin}` : "";
    const problem = `sends a ${method} request${to} outside a step, so each replay sends it again; put the fetch into ctx.step`;
    mistakes.report("MESH_FETCH_REPEATED", transaction, problem);
  };
  return (ctx, ...args) => watchFetches(onFetch, () => action(ctx, ...args));
}

/** Warns if an open run's action no longer has the code that the run last had. A run without a stored hash passes. */
export function checkCode(
  mistakes: Mistakes,
  { kind, activation }: Pick<Transaction, "kind"> & Pick<MistakeSite, "activation">,
  { status, action, codeHash }: RunRecord,
): void {
  if (status !== "open" || codeHash === undefined || codeHash === kind.codeHashes.get(action))
    return;
  const problem =
    `has open runs that began with other code, such as that of ${activation.name}. If a step or call before their wait was added, ` +
    "renamed or removed, they fail when they continue; then deploy the earlier code again, and put the new workflow into a new action";
  mistakes.report("MESH_CODE_CHANGED", { kind, action, activation }, problem);
}

/** Call it when a run is suspended, before its changes are dropped. */
export function checkHeldBack({ mistakes, transaction }: CheckedRun): void {
  const { sends, events, volatile, hasState, kind } = transaction;
  const mayHold = (sends ?? events ?? volatile) !== undefined || (hasState && kind.fields);
  if (!mayHold || mistakes.has("MESH_HELD_BACK", transaction)) return;
  const fields = changedIndexFields(transaction);
  const held = heldMessages(transaction);
  if (fields.length > 0) held.push(`the new ${fields.join(", ")} in its index`);
  if (held.length === 0) return;
  const problem =
    `waits while it holds back ${held.join(" and ")}, because a run commits only at its end; ` +
    "give the workflow a kind of its own, and let it change other agents by awaited calls";
  mistakes.report("MESH_HELD_BACK", transaction, problem);
}

function changedIndexFields({ hasState, kind: { fields }, activation }: Transaction): string[] {
  if (!hasState || fields === undefined) return [];
  // The commit reports an `index` that throws.
  const fieldsOf = (state: unknown): unknown => attempt(() => JSON.parse(fields.encode(state)));
  return changedFields(fieldsOf(activation.committedState()), fieldsOf(activation.state));
}

function changedFields(before: unknown, after: unknown): string[] {
  if (!isPlainObject(before) || !isPlainObject(after)) return [];
  const fields = Object.keys({ ...before, ...after });
  return fields.filter((field) => !isDeepStrictEqual(before[field], after[field]));
}

/** A digest of the live state. Undefined if the action has not used the state, or that cannot be encoded yet. */
export function stateDigestOf({ transaction, codec }: CheckedRun): string | undefined {
  if (!transaction.hasState) return undefined;
  return attempt(() => digestOf(codec.view(codec.encode(transaction.activation.state, "state"))));
}

/** Call it when the replay of a suspended run has reached the wait at which `record` was stored. */
export function checkReplayedState(run: CheckedRun, record: RunRecord): void {
  const { mistakes, transaction } = run;
  const { kind, action, activation } = transaction;
  const [version, entries, digest] = record.waitState ?? [];
  // The stored digest may be that of an earlier wait.
  if (version !== kind.version || entries !== record.entries) return;
  if (record.codeHash !== kind.codeHashes.get(action) || record.codeHash === undefined) return;
  if (mistakes.has("MESH_REPLAY_DIFFERS", transaction) || stateDigestOf(run) === digest) return;
  const fields = changedFields(activation.committedState(), activation.state);
  const where = fields.length > 0 ? ` (it has changed ${fields.join(", ")})` : "";
  const problem =
    `has reached the same wait with another state in a replay${where}; ` +
    "make random values and read outside data inside a step, and read the date with ctx.now()";
  mistakes.report("MESH_REPLAY_DIFFERS", transaction, problem);
}
