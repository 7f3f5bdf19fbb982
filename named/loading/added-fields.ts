import { attempt, isPlainObject } from "../../coordination/primitives/values.ts";
import type { Activation } from "../activation.ts";
import type { KindEntry } from "../catalog.ts";
import type { Mistakes } from "../mistakes.ts";
import type { StateCodec } from "../state/state-codec.ts";

/** Maximum states of one kind that a worker decodes only for this check. */
const MAX_DECODED = 100;

/** Warns of a stored state that lacks a top-level field of its kind's `state()`. */
export class AddedFields {
  readonly #codec: StateCodec;
  readonly #mistakes: Mistakes;
  /** The fields of a new state. Empty once the kind has had its warning. */
  readonly #expected = new Map<KindEntry, readonly string[]>();
  readonly #decoded = new Map<KindEntry, number>();

  constructor(codec: StateCodec, mistakes: Mistakes) {
    this.#codec = codec;
    this.#mistakes = mistakes;
  }

  /** Call it when an agent has been loaded from the store, or `isRestored` from the journal. */
  check(activation: Activation, isRestored: boolean): void {
    const { kind, record, isMigrated } = activation;
    if (kind === undefined || record === undefined || isMigrated) return;
    if (!isRestored && !activation.isLarge) {
      this.#compare(activation, kind, activation.state);
      return;
    }
    const count = this.#decoded.get(kind) ?? 0;
    if (count === MAX_DECODED) return;
    this.#decoded.set(kind, count + 1);
    // The agent's first call reports a state that cannot be decoded.
    const state = attempt(() => activation.committedState());
    this.#compare(activation, kind, state);
  }

  #compare(activation: Activation, kind: KindEntry, state: unknown): void {
    let expected = this.#expected.get(kind);
    if (expected === undefined) {
      expected = initialFields(this.#codec, kind, activation.key);
      this.#expected.set(kind, expected);
    }
    if (expected.length === 0 || !isPlainObject(state)) return;
    const lacks = (field: string): boolean => !Object.hasOwn(state, field);
    if (!expected.some(lacks)) return;
    // The fields may depend on the key.
    const missing = initialFields(this.#codec, kind, activation.key).filter(lacks);
    this.#expected.set(kind, missing.length > 0 ? [] : expected.filter((field) => !lacks(field)));
    if (missing.length === 0) return;
    const problem =
      `has ${missing.join(", ")} in state(), which the stored ${activation.name} lacks and reads as undefined; ` +
      `set version: ${kind.version + 1} and fill it in migrate, or, if an action deletes it, assign undefined instead`;
    this.#mistakes.report("MESH_FIELD_MISSING", { kind, activation }, problem);
  }
}

/** The top-level fields that a new agent's state has, except those that are undefined. */
export function initialFields(
  codec: StateCodec,
  { usualState, definition }: KindEntry,
  key: string,
): string[] {
  // The first call to a new agent reports an error of `state()`.
  const state = attempt(() =>
    usualState === undefined ? definition.state(key) : codec.decode(usualState),
  );
  if (!isPlainObject(state)) return [];
  return Object.keys(state).filter((field) => state[field] !== undefined);
}
