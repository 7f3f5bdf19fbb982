import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import { knownOptions } from "../../../base/api/actor/known-options.ts";
import type { StepOptions } from "../../../base/api/named/steps.ts";

/** Maximum characters of a step's name, which is stored in the run's history. */
const MAX_NAME_LENGTH = 1024;
/** The numeric options of a step, with their minimum values. */
const LEAST = new Map(Object.entries({ attempts: 1, backoffMs: 0, maxBackoffMs: 0, timeoutMs: 1 }));

/** Throws InvalidOptionError for a wrong argument of `ctx.step`. */
export function checkStep(name: unknown, run: unknown, options: StepOptions): void {
  if (typeof name !== "string" || name === "" || name.length > MAX_NAME_LENGTH)
    throw new InvalidOptionError("step: name", name, `text of 1 to ${MAX_NAME_LENGTH} characters`);
  const invalid = (field: string, value: unknown, expected: string): Error =>
    new InvalidOptionError(`step ${JSON.stringify(name)}: ${field}`, value, expected);
  if (typeof run !== "function") throw invalid("run", run, "a function, such as () => fetch(url)");
  const known = [...LEAST.keys(), "retryIf", "cancellable"];
  const checked = knownOptions(`step ${JSON.stringify(name)}: options`, options, known);
  for (const [field, value] of Object.entries(checked)) {
    const least = LEAST.get(field) ?? 0;
    if (value === undefined) continue;
    if (field === "retryIf") {
      if (typeof value !== "function") throw invalid(field, value, "a function of the error");
    } else if (field === "cancellable") {
      if (typeof value !== "boolean") throw invalid(field, value, "true or false");
    } else if (typeof value !== "number" || !(value >= least))
      throw invalid(field, value, `a number from ${least} up`);
  }
}
