/** `destroy` in a stopped data directory, whose journal may still have calls for the destroyed agents. */

import { isOwner, type LetterOwners } from "../../actors/inspection/dead-letters.ts";
import type { DestroyOptions } from "../../base/api/named/transfer.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { copiesMatching, ResetFiles } from "../../features/named/admin/reset-files.ts";
import { removeArgumentsOf } from "../../features/named/transfer/call-arguments.ts";
import type { TransferPorts } from "../../features/named/transfer/ports.ts";
import { PAGE_AGENTS } from "../../features/named/transfer/selection.ts";
import { agentTransfer } from "../../features/named/transfer/transfer.ts";
import type { StoppedJournal } from "../../storage/journal/stopped-journal.ts";
import { quarantineEraser } from "../../supervisors/conflicts/quarantine-eraser.ts";
import { openLog } from "../../supervisors/conflicts/store/log-client.ts";

/**
 * Like `AgentTransfer.destroy`, and also deletes the agents' waiting calls. The next start would otherwise create the
 * agents again, and repeat the steps of their open runs, whose histories are gone. Their quarantined data is erased,
 * and so are the copies that `restart` has made of them.
 */
export async function destroyStopped(
  ports: TransferPorts,
  journal: Pick<StoppedJournal, "calls" | "deleteCalls">,
  dataDir: string,
  selection: string,
  options: DestroyOptions | undefined,
): Promise<number> {
  const calls = journal.calls();
  const callsOf = (name: string) => calls.get(name) ?? [];
  // These are left for the end, because each write reads the whole journal.
  const withCalls = new Set<string>();
  const log = await openLog({ dataDir }, { onOpen() {}, onLink() {} });
  const erase = quarantineEraser(
    log,
    (note) => log.append([note]),
    () => systemClock.dateMs(),
  );

  const resets = new ResetFiles(dataDir);

  async function eraseCopies(kind: string, where: object): Promise<number> {
    return (await resets.erase(copiesMatching(kind, where))).length;
  }

  async function destroy(name: string): Promise<boolean> {
    if (!calls.has(name)) return ports.destroy(name);
    withCalls.add(name);
    return true;
  }

  async function deleteLetters(owners: LetterOwners): Promise<number> {
    const erased = await erase((agent) => isOwner(owners, agent));
    const candidates = "names" in owners ? owners.names : [...calls.keys()];
    const names = candidates.filter((name) => calls.has(name) && isOwner(owners, name));
    for (const name of names) withCalls.add(name);
    const copies = await resets.erase((agent) => isOwner(owners, agent));
    return erased.length + copies.length + names.flatMap(callsOf).length;
  }

  try {
    return await agentTransfer({ ...ports, destroy, deleteLetters, eraseCopies }).destroy(
      selection,
      options,
    );
  } finally {
    const names = [...withCalls];
    const deleted = names.flatMap(callsOf);
    // The agents come last, so that a kill in between leaves agents that a second `destroy` finds.
    await removeArgumentsOf(
      ports.store,
      deleted.map(({ call }) => call),
    );
    if (deleted.length > 0) journal.deleteCalls(deleted);
    for (let at = 0; at < names.length; at += PAGE_AGENTS)
      await Promise.all(names.slice(at, at + PAGE_AGENTS).map((name) => ports.destroy(name)));
    await log.close();
  }
}
