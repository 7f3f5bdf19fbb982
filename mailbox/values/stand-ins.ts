/**
 * Takes the place of what a copy lacks. Using a stand-in throws, where `undefined` or an object without its methods
 * would give a wrong result.
 */
import type { LostMembers } from "./class-members.ts";

/** Makes the error for the use of a stand-in. `problem` is a sentence that names the part. */
export type UseHandler = (problem: string, code: string) => Error;

/** Why a part was left out. */
export interface Omission {
  readonly problem: string;
  readonly code: string;
  readonly isFunction: boolean;
}

/** The members that a copy lacks. */
export interface Loss {
  readonly members: LostMembers;
  /** Whether a further copy keeps the stand-ins. Methods need none, because calling `undefined` throws too. */
  readonly isPassedOn: boolean;
}

const UNSUPPORTED = "MESH_UNSUPPORTED_VALUE";
/** Promises and JSON look for these in every object. */
const PROBED = new Set(["then", "toJSON"]);

const omissions = new WeakMap<object, Omission>();
const losses = new WeakMap<object, Loss>();
/** Until it is true, the encoders' fast paths need no lookup in {@link losses}. */
let isAnyPassedOn = false;

let onUse: UseHandler = (problem, code) => Object.assign(new TypeError(problem), { code });

/** Runs `work`. The stand-ins that it creates or decodes throw what `handler` returns. */
export function withUseHandler<T>(handler: UseHandler, work: () => T): T {
  const outer = onUse;
  onUse = handler;
  try {
    return work();
  } finally {
    onUse = outer;
  }
}

/** A stand-in for a whole value. `problem` is a sentence that names the value. */
export function leftOut(
  problem: string,
  { code = UNSUPPORTED, isFunction = false }: Partial<Omission> = {},
): object {
  const handler = onUse;
  const fail = (): never => {
    throw handler(problem, code);
  };
  // `console.log` reads the target without the traps.
  const shown = { [Symbol.for("nodejs.util.inspect.custom")]: () => "[left out]" };
  const standIn = new Proxy(Object.assign(isFunction ? () => {} : {}, shown), {
    // A promise looks for `then` in its value, and the runtime for its brands.
    get: (_, key) => (key === "then" ? undefined : fail()),
    has: (_, key) => (typeof key === "symbol" ? false : fail()),
    set: fail,
    apply: fail,
    ownKeys: fail,
    defineProperty: fail,
    deleteProperty: fail,
    getPrototypeOf: fail,
    getOwnPropertyDescriptor: fail,
  });
  omissions.set(standIn, { problem, code, isFunction });
  return standIn;
}

/** Why `value` was left out; undefined unless it is a stand-in. This is no use of it. */
export function omissionOf(value: unknown): Omission | undefined {
  return omissions.get(value as object);
}

/** Gives `copy` a stand-in for each member that it lacks. They are not enumerable, as in a class. */
export function withLoss<T extends object>(copy: T, loss: Loss): T {
  const handler = onUse;
  for (const [name, problem] of Object.entries(loss.members)) {
    if (PROBED.has(name) || name in copy) continue;
    Object.defineProperty(copy, name, {
      configurable: true,
      get(this: object): unknown {
        // The program may have given the copy its class again.
        const prototype = Object.getPrototypeOf(copy);
        if (prototype !== null && name in prototype) return Reflect.get(prototype, name, this);
        throw handler(`${name} ${problem}`, UNSUPPORTED);
      },
      set(this: object, value: unknown): void {
        const data = { value, enumerable: true, writable: true, configurable: true };
        Object.defineProperty(this, name, data);
      },
    });
  }
  isAnyPassedOn ||= loss.isPassedOn;
  losses.set(copy, loss);
  return copy;
}

/** What {@link withLoss} has noted for `copy`. */
export function lossOf(copy: object): Loss | undefined {
  return losses.get(copy);
}

/** Whether a copy of `value` has to keep its stand-ins, although it looks like a plain object. */
export function passesOnLoss(value: object): boolean {
  return isAnyPassedOn && losses.get(value)?.isPassedOn === true;
}
