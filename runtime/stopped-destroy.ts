/** `destroy` in a stopped data directory, whose journal may still have calls for the destroyed agents. */

import type { DestroyOptions } from "../api/named/transfer.ts";
import type { TransferPorts } from "../named/transfer/ports.ts";
import { PAGE_AGENTS } from "../named/transfer/selection.ts";
import { agentTransfer } from "../named/transfer/transfer.ts";
import { systemClock, wallNowMs } from "../platform/clock.ts";
import type { StoppedJournal } from "../storage/journal/stopped-journal.ts";

/**
 * Like `AgentTransfer.destroy`, and makes the agents' waiting calls dead letters. The next start would otherwise create
 * the agents again, and repeat the steps of their open runs, whose histories are gone.
 */
export async function destroyStopped(
  ports: TransferPorts,
  journal: StoppedJournal,
  selection: string,
  options: DestroyOptions | undefined,
): Promise<number> {
  const waiting = journal.waitingCalls();
  // These are left for the end, because each write reads the whole journal.
  const withCalls: string[] = [];
  async function destroy(name: string): Promise<boolean> {
    if (!waiting.has(name)) return ports.destroy(name);
    withCalls.push(name);
    return true;
  }
  const count = await agentTransfer({ ...ports, destroy }).destroy(selection, options);
  if (withCalls.length === 0) return count;
  // The journal comes first, so that a kill in between leaves agents that a second `destroy` finds.
  journal.makeDeadLetters(
    withCalls.flatMap((name) => waiting.get(name) ?? []),
    wallNowMs(systemClock),
  );
  for (let at = 0; at < withCalls.length; at += PAGE_AGENTS)
    await Promise.all(withCalls.slice(at, at + PAGE_AGENTS).map((name) => ports.destroy(name)));
  return count;
}
