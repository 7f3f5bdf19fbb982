import { inspect } from "node:util";
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import type { DiscardFilter } from "../../base/api/mesh/dead-letter-api.ts";
import { DEAD_LETTER_REASONS } from "../../base/api/mesh/dead-letter-reasons.ts";

/** Throws InvalidOptionError unless the filter says what to delete. A field that is undefined by mistake must not delete everything. */
export function checkDiscardFilter(filter: DiscardFilter): void {
  const { id, reason, target, node, all } = filter ?? {};
  const isChosen = (id ?? reason ?? target ?? node) !== undefined;
  if (isChosen === (all === true)) {
    const expected = "an id, reason, target or node, or else only all: true";
    throw new InvalidOptionError("discard: filter", inspect(filter), expected);
  }
  for (const [field, value] of Object.entries(filter))
    if (value === undefined)
      throw new InvalidOptionError(`discard: ${field}`, value, "a value, or no such field");
  if (reason !== undefined && !DEAD_LETTER_REASONS.includes(reason))
    throw new InvalidOptionError(
      "discard: reason",
      reason,
      `one of ${DEAD_LETTER_REASONS.join(", ")}`,
    );
}
