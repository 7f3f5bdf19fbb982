import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

type Collect = (options: { readonly type: "minor" }) => void;

let collect: Collect | undefined;

/** Runs a minor garbage collection on this thread now. It takes a few milliseconds at most. */
export function emptyNursery(): void {
  collect ??= collector();
  collect?.({ type: "minor" });
}

/** Bytes. Under half of the 16 MiB by which V8 lets a small heap grow, because a collection frees in the background. */
const MAX_LITTER = 6 * 1024 * 1024;

/**
 * Counts discarded buffers and triggers a minor collection for them. A thread that makes little other garbage would not
 * run one on its own, and V8 would instead mark the whole heap twice a second.
 */
export class MinorGcTrigger {
  #bytes = 0;

  /** Records bytes that are, or are about to become, garbage. */
  add(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes < MAX_LITTER) return;
    this.#bytes = 0;
    emptyNursery();
  }
}

/**
 * Obtains `gc`, which V8 exposes only to contexts created while `--expose-gc` is set. The flag belongs to the process, so
 * this gives undefined if another thread has just cleared it, and the next collection tries again.
 */
function collector(): Collect | undefined {
  // If the process was started with the flag, leave it set.
  if (globalThis.gc !== undefined) return globalThis.gc as unknown as Collect;
  setFlagsFromString("--expose-gc");
  try {
    return runInNewContext("globalThis.gc") as Collect | undefined;
  } finally {
    setFlagsFromString("--no-expose-gc");
  }
}
