import type { AgentTransfer } from "../../../base/api/named/transfer.ts";
import { checkOptions } from "../../client/options.ts";
import { destroyAgents } from "./destroy.ts";
import { exportAgents } from "./export.ts";
import { importAgents } from "./import.ts";
import { removeAllParcels } from "./parcels.ts";
import type { TransferPorts } from "./ports.ts";

type Rules = Parameters<typeof checkOptions>[1];

const BOOLEAN: Rules[string] = ["true or false", (value) => typeof value === "boolean"];
const COMMON: Rules = {
  signal: ["an AbortSignal", (value) => value instanceof AbortSignal],
  onProgress: ["a function", (value) => typeof value === "function"],
};
const SELECTION: Rules = {
  ...COMMON,
  where: ["an object of conditions", (value) => typeof value === "object" && value !== null],
};
const IMPORT: Rules = {
  ...COMMON,
  replace: BOOLEAN,
  force: BOOLEAN,
  dryRun: BOOLEAN,
  as: ["the name of a kind", (value) => typeof value === "string"],
};

/** Export, import, destroy and compact, on a running mesh or a stopped data directory. */
export function agentTransfer(ports: TransferPorts): AgentTransfer {
  return {
    async *export(selection, given = {}) {
      const options = checkOptions(given, SELECTION);
      for await (const line of exportAgents(ports, selection, options)) {
        yield line;
        // The store may have been closed while the reader was busy.
        ports.stopping?.throwIfAborted();
      }
    },
    async import(source, given = {}) {
      const options = checkOptions(given, IMPORT);
      const result = await importAgents(ports, source, options);
      await storeRepairs(ports);
      return result;
    },
    async destroy(selection, given = {}) {
      const options = checkOptions(given, {
        ...SELECTION,
        dryRun: BOOLEAN,
        onErased: COMMON.onProgress,
      });
      const count = await destroyAgents(ports, selection, options);
      await storeRepairs(ports);
      return count;
    },
    async compact() {
      await ports.settle();
      await removeAllParcels(ports.store);
      await ports.store.compact?.();
      await ports.compactJournal();
    },
  };
}

/**
 * A commit is answered once the journal has it, but `health` and `check` look for damage in the store. Without this wait,
 * they would still report an agent that has just been destroyed or replaced.
 */
async function storeRepairs(ports: TransferPorts): Promise<void> {
  const damaged = (await ports.store.knownDamage?.()) ?? [];
  if (damaged.length > 0) await ports.settle();
}
