/** The output of an action's `input` schema. A replay gets the first one, because a default may be random or a date. */
import { attempt } from "../../../base/coordination/primitives/values.ts";
import type { StateCodec } from "../state/state-codec.ts";
import type { Transaction } from "../transaction.ts";
import { MAX_OUTCOME_BYTES, type RunCall } from "./stored/records.ts";

/** Notes an output before its action can change it. One that cannot be stored exactly is made again by each replay. */
export function noteOutput(transaction: Transaction, codec: StateCodec, output: unknown): void {
  transaction.schemaOutput = attempt(() => codec.copyOf(output, "state"));
}

/** The `input` of the run that the transaction's call with these arguments becomes. */
export function inputOf(
  { schemaOutput }: Transaction,
  codec: StateCodec,
  args: readonly unknown[],
): RunCall["input"] {
  if (schemaOutput === undefined) return undefined;
  const length = codec.encode(args[0], "arguments");
  if (codec.equals(length, schemaOutput, 0)) return "argument";
  // Both have to fit into one commit.
  return length + schemaOutput.length <= MAX_OUTCOME_BYTES ? schemaOutput : undefined;
}

/** The output that a stored run has; undefined if the schema has to make it. `given` is the call's argument. */
export function storedOutput(
  { run }: Transaction,
  codec: StateCodec,
  given: unknown,
): { readonly value: unknown } | undefined {
  const input = run?.stored?.call.input;
  if (input === undefined) return undefined;
  return { value: input === "argument" ? given : codec.decode(new Uint8Array(input)) };
}
