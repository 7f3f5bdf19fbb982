import { UnsupportedValueError } from "../../api/actor/unsupported-value.ts";
import type { ValueMode } from "../../mailbox/values/value-modes.ts";
import type { ValuePolicy } from "../../mailbox/values/value-rewriter.ts";

/** How a thread encodes users' values. `warn` gets the text of the thread's first lossy conversion. */
export function valuePolicy(
  mode: ValueMode = "convert",
  warn?: (text: string) => void,
): ValuePolicy {
  return {
    mode,
    errorOf: (path, problem) => new UnsupportedValueError(path, problem),
    onConversion: (path, change) =>
      warn?.(
        `${path}: ${change}. With createMesh({ values: "exact" }) or --values exact, values are copied as ` +
          "structuredClone copies them, or refused. Further conversions are not reported.",
      ),
  };
}
