import type { WatchedResult } from "../../../base/api/named/client-port.ts";
import { applyFrozen, type Edit, EditType } from "../../../base/api/protocol/edits.ts";
import { diffValues } from "../../../base/api/protocol/value-diff.ts";

/**
 * One result of a watched read, on the main thread. It is immutable, and shares unchanged parts with the previous
 * result.
 */
export class ReadResult implements WatchedResult {
  readonly value: unknown;
  readonly #whole: readonly Edit[];
  readonly #edits = new WeakMap<WatchedResult, readonly Edit[]>();

  constructor(earlier: ReadResult | undefined, edits: readonly Edit[]) {
    this.value = applyFrozen(earlier?.value, edits);
    this.#whole = [[EditType.SET, this.value]];
    if (earlier !== undefined) this.#edits.set(earlier, edits);
  }

  editsSince(earlier: WatchedResult | undefined): readonly Edit[] {
    if (earlier === undefined) return this.#whole;
    const edits = this.#edits.get(earlier) ?? diffValues(earlier.value, this.value);
    this.#edits.set(earlier, edits);
    return edits;
  }
}
