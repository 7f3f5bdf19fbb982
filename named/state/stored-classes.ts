/** Decides what happens to an instance of a class in a state, which is stored without its class. */
import { UnsupportedValueError } from "../../api/actor/unsupported-value.ts";
import { isHandle } from "../../api/named/handle-display.ts";
import { classesOf, classWithPrivateFields } from "../../mailbox/values/private-fields.ts";
import type { ValuePolicy } from "../../mailbox/values/value-rewriter.ts";

/** Maximum number of classes that a mesh warns about, because a program can create any number of classes. */
const MAX_WARNINGS = 1000;

/** A worker's request that main warn of a class. */
export interface ClassWarning {
  readonly type: "class warning";
  readonly className: string;
  readonly path: string;
}

/**
 * Makes the check for class instances in a state. The check throws UnsupportedValueError for an instance that would
 * lose data when stored. For any other class, it calls `warn` at the first instance.
 */
export function instanceCheck(warn?: (warning: ClassWarning) => void): ValuePolicy["onInstance"] {
  const accepted = new WeakSet<object>();
  return (value, pathOf) => {
    const prototype: object | null = Object.getPrototypeOf(value);
    if (prototype === null || accepted.has(prototype)) return;
    if (isHandle(value)) {
      const problem =
        "is a handle, which cannot be stored; store the key, and call ctx.get with it";
      throw new UnsupportedValueError(pathOf(), problem);
    }
    const classes = classesOf(prototype);
    const className = classes[0]?.name || "an unnamed class";
    if (classWithPrivateFields(value) !== undefined) {
      const problem = `is an instance of ${className}, whose private fields cannot be stored; store its data as a plain object`;
      throw new UnsupportedValueError(pathOf(), problem);
    }
    accepted.add(prototype);
    if (classes.length > 0) warn?.({ type: "class warning", className, path: pathOf() });
  };
}

/** Makes main's handler for the workers' {@link ClassWarning}s. It emits one warning for each class. */
export function classWarner(): (warning: ClassWarning) => void {
  const warned = new Set<string>();
  return ({ className, path }) => {
    if (warned.has(className) || warned.size === MAX_WARNINGS) return;
    warned.add(className);
    const text = `${path}: an instance of ${className} is stored without its class, so later actions get its own properties and none of its methods. Store plain data.`;
    process.emitWarning(text, { code: "MESH_VALUE_CONVERTED" });
  };
}
