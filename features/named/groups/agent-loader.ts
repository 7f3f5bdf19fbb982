/** Makes stored agents active for an operation, on main. */
import { coordinatorOfName } from "../../../actors/thread/addresses.ts";
import type { Answer } from "../../../base/api/actor/result.ts";
import type { AllOptions } from "../../../base/api/named/all.ts";
import { resultOf } from "../../../base/api/named/call.ts";
import { keyOfName, kindOfName } from "../../../base/api/named/name.ts";
import type { WhileLoaded } from "../../../operations/agenda/record-sender.ts";
import { CALL_TIMEOUT_MS } from "../calls/calls.ts";
import { Verb } from "../calls/protocol.ts";
import type { MainParts } from "../main.ts";
import { failedOutcome, type Outcomes } from "./all-result.ts";
import { keySelector, tooManyForRows } from "./key-selector.ts";
import type { KindSelections } from "./kind-selections.ts";
import { Roster } from "./roster.ts";

/** How many agents are loaded concurrently. */
const PAGE = 1000;
/**
 * Duration of the lease that keeps a kind's agents loaded during an operation, ms. It expires only if the caller dies or
 * takes longer.
 */
const LEASE_MS = 120_000;

type LoadOptions = Pick<AllOptions, "signal" | "priority">;

/** Its functions reject with the signal's reason, MESH_STORE and MESH_SECTOR_SILENT. */
export interface AgentLoader {
  /**
   * Loads the agents. Puts a provisional outcome for each into `outcomes` ("unloaded", or the error of its load), which
   * applies if the operation does not reach that agent.
   */
  loadAll(
    kind: string,
    keys: readonly string[],
    outcomes: Outcomes,
    given: LoadOptions,
  ): Promise<void>;
  /**
   * Loads the agents with these keys, or else all of the kind, and keeps them loaded until `work` has ended. That gets the kind's
   * active agents, and the outcomes of those that could not be loaded. Rejects with MESH_TOO_MANY_AGENTS if they do not fit in rows.
   */
  whileLoaded<T>(
    kind: string,
    keys: ReadonlySet<string> | undefined,
    options: LoadOptions,
    work: (roster: Roster, outcomes: Outcomes) => Promise<T>,
  ): Promise<T>;
}

/** Makes the {@link AgentLoader} of a mesh. */
export function agentLoader(parts: MainParts, selections: KindSelections): AgentLoader {
  const { main } = parts;
  const { topology } = main.thread.view;
  const { inactiveKeys, fitInRows } = keySelector(parts, selections);

  async function loadAll(
    kind: string,
    keys: readonly string[],
    outcomes: Outcomes,
    given: LoadOptions,
  ): Promise<void> {
    const { signal, priority = 1 } = given;
    const load = async (key: string): Promise<void> => {
      const name = `${kind}:${key}`;
      const target = coordinatorOfName(topology, name);
      const options = { priority, timeoutMs: CALL_TIMEOUT_MS };
      try {
        const answer = await main.ingress.ask(target, [name, Verb.LOAD], options);
        const exists = resultOf(answer as Answer, [name, "a request to load it"]);
        if (exists === true) outcomes.set(key, { status: "skipped", reason: "unloaded" });
      } catch (thrown) {
        outcomes.set(key, failedOutcome(thrown));
      }
    };
    for (let from = 0; from < keys.length; from += PAGE) {
      await Promise.all(keys.slice(from, from + PAGE).map(load));
      signal?.throwIfAborted();
    }
  }

  return {
    loadAll,

    async whileLoaded(kind, keys, options, work) {
      const outcomes: Outcomes = new Map();
      const loadInactive = async (roster: Roster): Promise<void> => {
        const inactive = await inactiveKeys(roster, keys);
        if (!fitInRows(roster, inactive)) throw tooManyForRows(kind, topology);
        await loadAll(kind, [...inactive], outcomes, options);
      };
      // Load before taking the lease, which would keep other agents of the kind from being unloaded to make room.
      if (keys !== undefined) await loadInactive(new Roster(kind, [], []));
      const lease = { id: parts.newId(), ms: LEASE_MS };
      try {
        let roster = await selections.roster(kind, lease);
        outcomes.clear();
        await loadInactive(roster);
        if (outcomes.size > 0) {
          roster = await selections.roster(kind, lease);
          roster.forEach((_, key) => void outcomes.delete(key));
        }
        return await work(roster, outcomes);
      } finally {
        selections.roster(kind, { ...lease, ms: 0 }).catch(() => {});
      }
    },
  };
}

/** Loads the agents that selections such as `site:*` and `site:oslo` name, kind by kind. */
export function selectionLoader({ whileLoaded }: AgentLoader): WhileLoaded {
  return <T>(
    selections: readonly string[],
    signal: AbortSignal,
    work: (unloaded: number) => Promise<T>,
  ) => {
    const byKind = [...Map.groupBy(selections, kindOfName)];
    const loadFrom = (index: number, unloaded: number): Promise<T> => {
      if (index === byKind.length) return work(unloaded);
      const [kind, names] = byKind[index];
      const keys = new Set(names.map(keyOfName));
      return whileLoaded(kind, keys.has("*") ? undefined : keys, { signal }, (_, outcomes) =>
        loadFrom(index + 1, unloaded + outcomes.size),
      );
    };
    return loadFrom(0, 0);
  };
}
