import { UnsupportedValueError } from "../../base/api/actor/unsupported-value.ts";
import type { ValuePolicy } from "../../mailbox/values/value-rewriter.ts";

/** How users' values are encoded: one that cannot be copied is refused with UnsupportedValueError. */
export const USER_VALUES: ValuePolicy = {
  errorOf: (path, problem) => new UnsupportedValueError(path, problem),
};
