/** Narrows the agents of `all` and `find` to those that a user may reach, on main. */
import type { AllowedKeys, CheckAccessRequest } from "../../../actors/thread/control-requests.ts";
import { sectorOfName } from "../../../actors/thread/names.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { GroupOrigin } from "../../../base/api/named/client-port.ts";
import type { AccessRequest } from "../../../base/api/named/kind-context.ts";
import type { KindOutline } from "../../../base/api/named/named-agents.ts";
import { coordinatorOf } from "../../../base/coordination/topology/topology.ts";
import { CALL_TIMEOUT_MS } from "../calls/calls.ts";
import { fittingNames } from "../calls/name-batches.ts";
import type { NamedMain } from "../main.ts";

/** Maximum keys in one request to a worker, which decodes all their states without a pause. */
const WORKER_BATCH = 256;
/** Maximum concurrent calls of the server's own `allow` hook, which may query a database. */
const HOOK_BATCH = 32;

/** An access check for a batch of keys. With `mayDefer`, a worker may answer {@link DEFERRED} for a key. */
export interface AccessQuestion extends CheckAccessRequest {
  readonly mayDefer?: boolean;
  /** The id of the request's arguments, if the store has them. */
  readonly storedArguments?: string | undefined;
}

/**
 * The verdict when the rule refuses an agent's committed state, but an open run may have changed that state. The rule
 * is then checked again when the call itself runs.
 */
export const DEFERRED = "?";

/**
 * Returns the keys that pass both the kind's `allow` rule and `origin.admits`. If the request has no action and the
 * kind has a rule, each key maps to the JSON of the index fields of the state that was checked. Rejects with
 * MESH_SECTOR_SILENT, MESH_REQUEST and what `admits` throws.
 */
export async function allowedKeys(
  main: NamedMain,
  outline: KindOutline,
  { user, admits, storedArguments }: GroupOrigin,
  keys: Iterable<string>,
  request: AccessRequest,
  mayDefer = false,
): Promise<Map<string, string>> {
  const allowed = outline.hasRule
    ? await askWorkers(main, { kind: outline.name, user, request, mayDefer, storedArguments }, keys)
    : new Map(Array.from(keys, (key) => [key, ""]));
  if (admits === undefined) return allowed;
  const rest = allowed.keys();
  const work = async (): Promise<void> => {
    for (const key of rest) if (!(await admits(key, request.action))) allowed.delete(key);
  };
  await Promise.all(Array.from({ length: HOOK_BATCH }, work));
  return allowed;
}

async function askWorkers(
  { thread: { view, plan, codec, ports }, requests }: NamedMain,
  question: Pick<AccessQuestion, "kind" | "user" | "request" | "mayDefer" | "storedArguments">,
  keys: Iterable<string>,
): Promise<Map<string, string>> {
  const { topology } = view;
  const roomBytes = plan.maxPayloadBytes - codec.encode(question, "arguments");
  const bySector = Array.from({ length: topology.sectors }, (): string[] => []);
  for (const key of keys)
    bySector[sectorOfName(`${question.kind}:${key}`, topology.sectors)].push(key);
  const allowed = new Map<string, string>();
  const ask = async (all: readonly string[], sector: number): Promise<void> => {
    let progressMs = ports.clock.nowMs();
    for (let from = 0; from < all.length;) {
      const batch = all.slice(from, from + WORKER_BATCH);
      batch.length = fittingNames(batch, roomBytes);
      const request = { verb: "check-access", ...question, sector, keys: batch } as const;
      const reply = await requests.ask(coordinatorOf(topology, sector), request, CALL_TIMEOUT_MS);
      // A sector that is moving answers for no key, and is asked again.
      const { verdicts = [] } = (reply ?? {}) as Partial<AllowedKeys>;
      if (verdicts.length > 0) progressMs = ports.clock.nowMs();
      if (reply === undefined || ports.clock.nowMs() - progressMs >= CALL_TIMEOUT_MS) {
        const text = `sector-${sector} did not check the permissions of ${question.kind} in time; retry when its worker or node is back`;
        throw new MeshError("MESH_SECTOR_SILENT", text);
      }
      for (const fields of verdicts) {
        if (fields !== null) allowed.set(all[from], fields);
        from++;
      }
    }
  };
  await Promise.all(bySector.map(ask));
  return allowed;
}
