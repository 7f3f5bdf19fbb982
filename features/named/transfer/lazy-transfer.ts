import { trackImport } from "../../../base/platform/lazy-imports.ts";
import type { RunningTransfer, RunningTransferParts } from "./running-ports.ts";

/** Export, import, destroy and compact for a running mesh. Their code is loaded at first use, to keep start-up fast. */
export function lazyTransfer(parts: RunningTransferParts): RunningTransfer {
  const load = async (): Promise<RunningTransfer> =>
    (await trackImport(import("./running-ports.ts"))).runningTransfer(parts);
  return {
    async *export(...args) {
      yield* (await load()).export(...args);
    },
    import: async (...args) => (await load()).import(...args),
    importUnchanged: async (lines) => (await load()).importUnchanged(lines),
    destroy: async (...args) => (await load()).destroy(...args),
    compact: async () => (await load()).compact(),
  };
}
