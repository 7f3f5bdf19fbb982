/** A worker's answer to `check-access`: asks the rule about many agents, without activating them or taking their turns. */

import type { AllowedKeys } from "../../../actors/thread/control-requests.ts";
import { type AccessQuestion, DEFERRED } from "../access/allowed-keys.ts";
import { RuleScope } from "../access/rule.ts";
import { readArguments } from "../arguments/argument-store.ts";
import { NewerStateError } from "../calls/code-features.ts";
import { fittingNames } from "../calls/name-batches.ts";
import { requestFeature } from "../calls/request-feature.ts";
import { currentState } from "../loading/loader.ts";
import { mapRecords } from "../loading/unloaded-records.ts";
import type { ScheduleTable } from "../schedules/schedule-table.ts";
import { hasSchedule, scheduleIn } from "../state/record.ts";
import { pause } from "../thread.ts";
import type { WorkerParts } from "../worker-parts.ts";

/** Delay of the empty reply that makes main ask again, ms. */
const AGAIN_MS = 100;

/**
 * Checks as many keys as fit in one reply. Checks none while the sector is moving, or has to move to a node with newer
 * code. Rejects with the store's error.
 */
export async function checkKeys(
  parts: Pick<WorkerParts, "thread" | "codec" | "catalog" | "store" | "directory" | "callMain">,
  { kind: kindName, sector, keys, user, request: asked, mayDefer, storedArguments }: AccessQuestion,
): Promise<AllowedKeys> {
  const { thread, codec, directory, catalog } = parts;
  const askAgain = (): Promise<AllowedKeys> =>
    pause(thread, AGAIN_MS).then(() => ({ verdicts: [] }));
  const kind = catalog.find(kindName);
  if (kind === undefined) {
    if ((await requestFeature(parts, sector, kindName)) === "available") return askAgain();
    throw new Error(
      `the node that runs sector-${sector} has no kind ${kindName}; deploy that kind on every node`,
    );
  }
  let request = asked;
  if (storedArguments !== undefined && asked.action !== undefined) {
    const args = codec.decode(await readArguments(parts.store, storedArguments)) as unknown[];
    request = { action: asked.action, args };
  }
  const names = keys.map((key) => `${kind.name}:${key}`);
  let missing: string | undefined;
  const verdictOf = (i: number, stored?: () => Buffer): string | null | undefined => {
    const active = directory.find(names[i]);
    if (active?.isLoaded ? !active.exists : !stored) return active?.isLoaded ? null : undefined;
    try {
      const state = active?.isLoaded
        ? active.committedState()
        : currentState(codec, kind, (stored as () => Buffer)());
      const fields = request.action === undefined ? kind.fields?.encode(state) : undefined;
      const scope = new RuleScope(thread, { kind, key: keys[i], name: names[i] }, state);
      if (kind.definition.allow === undefined || scope.allows(user, request)) return fields ?? "";
      if (!mayDefer) return null;
      const isOpen = active?.isLoaded
        ? active.runs?.open !== undefined
        : mayHaveOpenRun(parts, (stored as () => Buffer)());
      return isOpen ? DEFERRED : null;
    } catch (error) {
      if (error instanceof NewerStateError) missing = error.feature;
      // Refuse access if the state cannot be read. A call to that agent reports the reason.
      return null;
    }
  };
  if (!directory.isOpen(sector)) return askAgain();
  // Check the loaded agents first, because they may be unloaded while the store answers.
  const loaded = names.map((_, i) => verdictOf(i));
  const unloaded = names.filter((_, i) => loaded[i] === undefined);
  const stored = await mapRecords(parts, unloaded, (name, record) =>
    verdictOf(names.indexOf(name), record),
  );
  const verdicts = loaded.map((verdict, i) =>
    verdict === undefined ? (stored.get(names[i]) ?? null) : verdict,
  );
  if (missing !== undefined && (await requestFeature(parts, sector, missing)) === "available")
    return askAgain();
  const texts = verdicts.map((fields) => fields ?? "");
  return { verdicts: verdicts.slice(0, fittingNames(texts, thread.plan.maxPayloadBytes)) };
}

/** Whether a stored agent may have an open run. Every open run has a scheduled call that continues it. */
function mayHaveOpenRun({ codec }: Pick<WorkerParts, "codec">, record: Buffer): boolean {
  if (!hasSchedule(record)) return false;
  const { hasRuns, calls } = codec.decode(scheduleIn(record)) as ScheduleTable;
  return hasRuns === true && calls.length > 0;
}
