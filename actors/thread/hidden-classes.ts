/**
 * Keeps one object of each shape that a thread's operations use. V8 collects the hidden class of a shape that has no live
 * object, and discards all code that was compiled for it. Operations may be hours apart, so each would otherwise begin in the
 * interpreter.
 *
 * A kept object must not refer to a large payload or to an agent's state. Where the real one does, keep a blank.
 */
export class HiddenClasses {
  readonly #kept: Record<string, object> = {};

  /** Keeps `object` in place of the last one with this name, whose layout V8 may have changed since. Returns it. */
  keep<Kept extends object>(name: string, object: Kept): Kept {
    this.#kept[name] = object;
    return object;
  }
}

/** Stands for the arguments of a blank object, which exists only for its shape. */
export const BLANK = undefined as never;
