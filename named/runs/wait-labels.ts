/** Keeps up to date what `why` and the report of a stall say that an action waits for. */
import type { Transaction } from "../transaction.ts";
import type { Entry } from "./stored/records.ts";

/** Names the signals that a run waits for, in a sentence. */
export function signalsText(names: readonly string[]): string {
  return `the signal ${names.map((name) => JSON.stringify(name)).join(" or ")}`;
}

/** The words that follow "waits for". Undefined for a model's operations, which describe their own phases. */
export function labelOf({ type, name, awaits }: Entry): string | undefined {
  switch (type) {
    case "step":
      return `step ${JSON.stringify(name)}`;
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
 * If the action's label is that of `ended`, replaces it with that of `open`. Without `ended`, it only fills in a missing
 * label. So one that the action's own code has set stays.
 */
export function replaceLabel(
  { cell, isOver }: Transaction,
  ended: Entry | undefined,
  open: Entry | undefined,
): void {
  if (isOver || cell.extras?.waitsFor !== (ended && labelOf(ended))) return;
  cell.more.waitsFor = open && labelOf(open);
}
