// Records a thread's accesses to shared memory, and tells which of them arm64 keeps in order. x64 reorders so little
// that a race on real threads cannot show a missing `Atomics` call or fence.
import { vi } from "vitest";

/** An access to the byte at `at` of the traced memory; −1 in other memory, such as a fence's own word. */
export interface Access {
  readonly kind: "read" | "write";
  readonly at: number;
  readonly isAtomic: boolean;
}

export type Match = (access: Access) => boolean;

/** Reads or writes of the bytes from `from` up to `to`; by default of one word. */
export const reads = (from: number, to = from + 4): Match => within("read", from, to);
export const writes = (from: number, to = from + 4): Match => within("write", from, to);

function within(kind: Access["kind"], from: number, to: number): Match {
  return (access) => access.kind === kind && access.at >= from && access.at < to;
}

/** The methods that access many elements: whether they write, and which argument is the first index. */
const BULK = {
  subarray: ["read", 0],
  toString: ["read", 1],
  fill: ["write", 1],
  set: ["write", 1],
  write: ["write", 1],
} as const;

/** Traces the views of `memory` that are created from now on, until `vi.unstubAllGlobals` and `vi.restoreAllMocks`. */
export class MemoryTrace {
  #accesses: Access[] = [];
  readonly #originals = new WeakMap<object, Int32Array>();

  constructor(memory: SharedArrayBuffer) {
    const traced = (view) => (view.buffer === memory ? this.#traced(view) : view);
    for (const Type of [Int32Array, Float64Array])
      vi.stubGlobal(
        Type.name,
        new Proxy(Type, { construct: (_, args) => traced(new Type(...args)) }),
      );
    const { from } = Buffer;
    vi.spyOn(Buffer, "from").mockImplementation((...args) => traced(from(...args)));
    for (const name of ["load", "store", "add", "or", "exchange", "compareExchange"]) {
      const operation = Atomics[name];
      vi.spyOn(Atomics, name).mockImplementation((view, index, ...values) => {
        const original = this.#originals.get(view);
        const at = original === undefined ? -1 : original.byteOffset + 4 * index;
        if (name !== "store") this.#accesses.push({ kind: "read", at, isAtomic: true });
        if (name !== "load") this.#accesses.push({ kind: "write", at, isAtomic: true });
        return operation(original ?? view, index, ...values);
      });
    }
  }

  #traced(view) {
    const note = (kind: Access["kind"], index: number): void => {
      const at = view.byteOffset + index * view.BYTES_PER_ELEMENT;
      this.#accesses.push({ kind, at, isAtomic: false });
    };
    const proxy = new Proxy(view, {
      get(_, key) {
        if (typeof key === "string" && /^\d+$/.test(key)) note("read", Number(key));
        if (typeof view[key] !== "function") return view[key];
        return (...args) => {
          const [kind, place] = BULK[key];
          note(kind, args[place] ?? 0);
          return view[key](...args);
        };
      },
      set(_, key, value) {
        note("write", Number(key));
        return Reflect.set(view, key, value);
      },
    });
    this.#originals.set(proxy, view);
    return proxy;
  }

  /**
   * Runs `steps`, and returns a check of their accesses: some `first` precedes a `second`, and other threads see every
   * such pair in that order.
   */
  of(steps: () => unknown): (first: Match, second: Match) => boolean {
    this.#accesses = [];
    steps();
    const accesses = [...this.#accesses];
    return (first, second) => {
      const pairs = accesses.flatMap((a, i) =>
        accesses.flatMap((b, j) =>
          i < j && first(a) && second(b) ? [accesses.slice(i, j + 1)] : [],
        ),
      );
      return pairs.length > 0 && pairs.every(areEndsOrdered);
    };
  }
}

/**
 * An atomic read (LDAR) precedes all later accesses, and an atomic write (STLR) follows all earlier ones. An atomic
 * write also precedes a later atomic read, so those two order everything around them.
 */
function areEndsOrdered(accesses: readonly Access[]): boolean {
  const isAcquire: Match = ({ kind, isAtomic }) => isAtomic && kind === "read";
  const isRelease: Match = ({ kind, isAtomic }) => isAtomic && kind === "write";
  if (isAcquire(accesses[0]) || isRelease(accesses[accesses.length - 1])) return true;
  const release = accesses.findIndex(isRelease);
  return release >= 0 && accesses.slice(release).some(isAcquire);
}
