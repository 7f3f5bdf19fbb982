import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

type Collect = (options: { readonly type: "minor" }) => void;

let collect: Collect | undefined;

/** Collects what is young of this thread's heap, now: a few milliseconds at most. */
export function emptyNursery(): void {
  collect ??= collector();
  collect({ type: "minor" });
}

/** Less than half of the 16 MiB by which V8 lets a small heap grow: a collection frees in the background; bytes. */
const MOST_LITTER = 6 * 1024 * 1024;

/**
 * Counts buffers that are used once and thrown away, and collects them while they are young. A thread that makes little
 * other garbage would not do so by itself, and V8 would mark its whole heap for them, twice a second.
 */
export class Litter {
  #bytes = 0;

  /** So many more bytes are, or are about to be, of no use. */
  add(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes < MOST_LITTER) return;
    this.#bytes = 0;
    emptyNursery();
  }
}

/** V8 gives it to contexts that are made while it is told to, and to no other. */
function collector(): Collect {
  // Whoever has started the process with it keeps it.
  if (globalThis.gc !== undefined) return globalThis.gc as unknown as Collect;
  setFlagsFromString("--expose-gc");
  try {
    return runInNewContext("gc") as Collect;
  } finally {
    setFlagsFromString("--no-expose-gc");
  }
}
