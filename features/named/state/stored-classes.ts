/** Refuses the instances of classes that would come back from the store as something else. */
import { UnsupportedValueError } from "../../../base/api/actor/unsupported-value.ts";
import { isHandle } from "../../../base/api/named/handle-display.ts";
import { valueClassProblem } from "../../../mailbox/values/class-members.ts";
import { classesOf, classWithPrivateFields } from "../../../mailbox/values/private-fields.ts";

/** The paths of values that an action expects to find as it left them, unlike arguments and results. */
const KEPT_VALUE = /^(?:state|tables)\b/;

/** The prototypes whose instances lose nothing in a copy, because reading the source of a class is slow. */
const accepted = new WeakSet<object>();

/**
 * Throws UnsupportedValueError for a handle, a value class or an instance with private fields, and in a state or a row
 * also for an instance with methods or getters. An error is accepted, because its copy is an error too.
 */
export function checkInstance(value: object, pathOf: () => string): void {
  const prototype: object | null = Object.getPrototypeOf(value);
  if (prototype === null || accepted.has(prototype)) return;
  if (isHandle(value)) {
    const problem = "is a handle, which cannot be stored; store the key, and call ctx.get with it";
    throw new UnsupportedValueError(pathOf(), problem);
  }
  const problem = valueClassProblem(value);
  if (problem !== undefined) throw new UnsupportedValueError(pathOf(), problem);
  const classes = classesOf(prototype);
  const refusal = (lost: string): UnsupportedValueError =>
    new UnsupportedValueError(
      pathOf(),
      `is an instance of ${classes[0].name || "an unnamed class"}, whose ${lost} cannot be stored; store its data as a plain object`,
    );
  if (classWithPrivateFields(value) !== undefined) throw refusal("private fields");
  if (value instanceof Error || !classes.some(({ hasMethods }) => hasMethods))
    accepted.add(prototype);
  else if (KEPT_VALUE.test(pathOf())) throw refusal("methods");
}
