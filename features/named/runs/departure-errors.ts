import { MeshError } from "../../../base/api/actor/errors.ts";
import type { Transaction } from "../transaction.ts";
import type { Entry } from "./stored/records.ts";

const FOLLOW_HISTORY =
  "deploy code that follows the run's history and replay it, and give changed workflows a new action";

type Named = Pick<Entry, "type" | "name">;

/** MESH_STEP_ORDER for a retry that cannot tell which of several steps with this name have finished. */
export function ambiguousStepError(transaction: Transaction, name: string): MeshError {
  return departure(
    transaction,
    `has several steps named ${JSON.stringify(name)}, and the state has changed since it failed, ` +
      "so a retry could skip the wrong one; cancel the run, and put the id of each item into its step's name",
  );
}

/** MESH_STEP_ORDER for an operation whose entry a new one before it has taken. */
export function displacedEntryError(transaction: Transaction, { type, name }: Named): MeshError {
  return departure(
    transaction,
    `has a new ${type} ${JSON.stringify(name)} before the one in its history, and would repeat that one; ${FOLLOW_HISTORY}`,
  );
}

/** MESH_STEP_ORDER for code that skips an entry of the history: it awaits `instead`, or returns. */
export function missingEntryError(
  transaction: Transaction,
  missing: Named,
  instead: Named | undefined,
): MeshError {
  const what = ({ type, name }: Named): string =>
    type === "sleep" ? type : `${type} ${JSON.stringify(name)}`;
  const now = instead ? `awaits the ${what(instead)}` : "returns";
  return departure(
    transaction,
    `has the ${what(missing)} in its history, but now ${now} without it; ${FOLLOW_HISTORY}`,
  );
}

function departure({ action, activation }: Transaction, problem: string): MeshError {
  return new MeshError("MESH_STEP_ORDER", `${action} of ${activation.name} ${problem}`);
}
