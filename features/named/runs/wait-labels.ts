/** Keeps up to date what `why` and the report of a stall say that an action waits for. */
import { MAX_WAITS_FOR } from "../../../actors/cell/cell.ts";
import type { Transaction } from "../transaction.ts";
import type { Entry } from "./stored/records.ts";

/** The label of a model's request in flight, which is either an operation of its own or part of a step. */
const MODEL = "the model";

/** Names the signals that a run waits for, in a sentence. */
export function signalsText(names: readonly string[]): string {
  return `the signal ${names.map((name) => JSON.stringify(name)).join(" or ")}`;
}

/** The words that follow "waits for". Undefined for a tool, whose loop names all tools that run. */
export function labelOf({ type, name, awaits }: Entry): string | undefined {
  switch (type) {
    case "step":
      return `step ${JSON.stringify(name)}`;
    case "model":
      return MODEL;
    case "sleep":
      return "the end of a sleep";
    case "receive":
      return awaits && signalsText(awaits);
    case "call":
    case "read":
    case "request":
      return name;
    default:
      return undefined;
  }
}

/**
 * If the action's label comes from `ended`, replaces it with that of `open`. Without `ended`, it only fills in a missing
 * label. So one that the action's own code has set stays.
 */
export function replaceLabel(
  { cell, isOver }: Transaction,
  ended: Entry | undefined,
  open: Entry | undefined,
): void {
  const label = cell.extras?.waitsFor;
  const isStale = label === cutLabelOf(ended) || (ended?.type === "step" && label === MODEL);
  if (isStale && !isOver) cell.more.waitsFor = cutLabelOf(open);
}

function cutLabelOf(entry: Entry | undefined): string | undefined {
  return entry && labelOf(entry)?.slice(0, MAX_WAITS_FOR);
}
