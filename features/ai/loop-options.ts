/** Checks the options that a program passes to `durable`, or returns from `respond`. */
import { InvalidOptionError } from "../../base/api/actor/errors.ts";

/** Throws InvalidOptionError unless `options` has a model, and messages that a model can take. */
export function checkLoopOptions(field: string, options: unknown, expected: string): void {
  const { model, messages } = Object(options);
  if (model === undefined) throw new InvalidOptionError(field, described(options), expected);
  const isUiMessage = (message: unknown): boolean =>
    "parts" in Object(message) && Object(message).content === undefined;
  if (Array.isArray(messages) && messages.some(isUiMessage))
    throw new InvalidOptionError(
      `${field}.messages`,
      shownAs("UI messages"),
      "model messages, from `await convertToModelMessages(messages, { tools })`",
    );
}

/** A value for an InvalidOptionError. An object is shown by its class or its keys, because its values may be secret. */
export function described(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  const className = value.constructor?.name ?? "Object";
  if (className !== "Object") return shownAs(`an instance of ${className}`);
  const keys = Object.keys(value);
  return shownAs(keys.length === 0 ? "{}" : `{ ${keys.join(", ")} }`);
}

function shownAs(text: string): object {
  return { toString: () => text };
}
