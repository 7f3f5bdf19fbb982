/**
 * Gives a replayed error its class, if the kinds' module does not export that. A thread that has started since the error
 * was thrown cannot find the class, so the error takes it when `instanceof` first tests for a class of that name.
 */
import { inheritedMembersOf } from "../../../../mailbox/values/class-members.ts";
import { withLoss } from "../../../../mailbox/values/stand-ins.ts";
import { digestOf } from "./records.ts";

/** Maximum classes that are remembered. The errors of further ones are restored as after a restart. */
const MAX_CLASSES = 1000;

/** What is stored of a class that cannot be looked up. */
export interface StoredClass {
  /** The names of the class and its ancestors, up to the first that is built in or exported. */
  readonly names: readonly string[];
  /** Digests of their source texts, which tell apart classes of one name. */
  readonly digests: readonly string[];
  readonly methods: readonly string[];
}

interface Restored {
  readonly stored: StoredClass;
  /** The prototype of the nearest ancestor that is built in or exported. */
  readonly base: object;
  /** Whether this thread has seen the class with the stored source, so that no deploy has changed that. */
  readonly isUnchanged: boolean;
}

const restoredErrors = new WeakMap<object, Restored>();
const digests = new WeakMap<object, string>();

/** The classes of the errors that one worker has stored. */
export class LibraryErrors {
  readonly #seen = new Map<string, object>();

  /** Describes the classes between `error` and `base`; undefined if there are none. */
  describe(error: Error, base: object): StoredClass | undefined {
    const restored = restoredErrors.get(error);
    if (restored !== undefined) return restored.stored;
    const chain = chainOf(Object.getPrototypeOf(error), base);
    if (chain === undefined || chain.length === 0) return undefined;
    const methods = inheritedMembersOf(error).methods.filter((name) => !(name in base));
    const stored = { names: chain.map(nameOf), digests: chain.map(digestOfClass), methods };
    const key = keyOf(stored);
    if (this.#seen.size < MAX_CLASSES || this.#seen.has(key)) this.#seen.set(key, chain[0]);
    return stored;
  }

  /** Gives `error` the class that was described. With `isJustThrown`, that is the class described last. */
  restore(error: Error, stored: StoredClass, base: object, isJustThrown: boolean): void {
    const seen = this.#seen.get(keyOf(stored));
    Object.setPrototypeOf(error, seen ?? placeholderFor(stored, base));
    if (isJustThrown && seen !== undefined) return;
    // Also if the class was seen, because a replay creates a class again that the action declares.
    restoredErrors.set(error, { stored, base, isUnchanged: seen !== undefined });
    // Every class that extends Error inherits this.
    if (!Object.hasOwn(Error, Symbol.hasInstance))
      Object.defineProperty(Error, Symbol.hasInstance, { value: hasInstance, configurable: true });
  }
}

/** Whether `instanceof` asks `Error` for this class. It does not for one that was written without `class`. */
export function canAdopt(prototype: object): boolean {
  return Object.prototype.isPrototypeOf.call(Error, prototype.constructor);
}

function hasInstance(this: { readonly prototype: object }, value: object): boolean {
  if (Function.prototype[Symbol.hasInstance].call(this, value)) return true;
  const restored = restoredErrors.get(value);
  const chain = restored && chainOf(this.prototype, restored.base);
  if (restored === undefined || chain === undefined) return false;
  const { stored, isUnchanged } = restored;
  const from = stored.names.length - chain.length;
  const matches = (prototype: object, i: number): boolean =>
    nameOf(prototype) === stored.names[from + i] &&
    (!isUnchanged || digestOfClass(prototype) === stored.digests[from + i]);
  if (from < 0 || !chain.every(matches)) return false;
  // An ancestor must not replace the error's own class, nor the stand-ins for that class's methods.
  if (from === 0) Object.setPrototypeOf(value, this.prototype);
  else if (placeholders.has(Object.getPrototypeOf(value)))
    Object.setPrototypeOf(Object.getPrototypeOf(value), this.prototype);
  return true;
}

const placeholders = new WeakSet<object>();

/** A prototype with the class's name, and stand-ins for its methods. */
function placeholderFor({ names: [name], methods }: StoredClass, base: object): object {
  const type = Object.defineProperty(class extends Error {}, "name", { value: name });
  const prototype = Object.create(base, { constructor: { value: type, writable: true } });
  const problem = `is a method of ${name}, which a replayed error has only after a test with instanceof ${name}; make that test first, or export the class from the kinds' module`;
  const members = Object.fromEntries(methods.map((method) => [method, problem]));
  placeholders.add(prototype);
  return withLoss(prototype, { members, isPassedOn: false });
}

/** The prototypes from `first` up to, and without, `base`; undefined if that is not among them. */
function chainOf(first: object, base: object): object[] | undefined {
  const chain: object[] = [];
  for (let each: object | null = first; each !== base; each = Object.getPrototypeOf(each)) {
    if (each === null || each === undefined) return undefined;
    chain.push(each);
  }
  return chain;
}

function nameOf(prototype: object): string {
  return String(prototype.constructor?.name);
}

function digestOfClass(prototype: object): string {
  const digest = digests.get(prototype) ?? digestOf(String(prototype.constructor));
  digests.set(prototype, digest);
  return digest;
}

function keyOf({ names, digests }: StoredClass): string {
  return [...names, ...digests].join(" ");
}
