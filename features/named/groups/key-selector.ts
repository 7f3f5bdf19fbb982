/** Decides which agents an `all` is for, on main. */
import { sectorOfName } from "../../../actors/thread/names.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { AllOptions } from "../../../base/api/named/all.ts";
import { keyOfName } from "../../../base/api/named/name.ts";
import type { Topology } from "../../../base/coordination/topology/topology.ts";
import { allowedKeys, DEFERRED } from "../access/allowed-keys.ts";
import { outlineIn } from "../calls/stubs.ts";
import type { MainParts } from "../main.ts";
import { findAgents } from "../queries/finder.ts";
import { hasUser } from "../users.ts";
import type { GroupCall } from "./group-calls.ts";
import type { KindSelections } from "./kind-selections.ts";
import type { Roster } from "./roster.ts";

/** How many names are read from the store in one request. */
const PAGE = 1000;

/** Lists the keys of a call's agents. Its functions reject with MESH_STORE and MESH_SECTOR_SILENT. */
export interface KeySelector {
  /**
   * The keys of the agents that match `where` and that the calling user may call; undefined if the call is for all
   * agents. Rejects with MESH_TOO_MANY_AGENTS beyond the call's `maxSelected`.
   *
   * For some agents, only their open run can decide whether the user may call them. If `deferred` is given, their keys
   * are included in the result and also added to `deferred`.
   */
  keysOf(call: GroupCall, deferred?: Set<string>): Promise<Set<string> | undefined>;
  /** `keys`, or else those of all stored agents of the roster's kind, without the ones in the roster. */
  inactiveKeys(roster: Roster, keys: ReadonlySet<string> | undefined): Promise<Set<string>>;
  /** Whether each sector has enough rows for the roster's agents and the inactive ones together. */
  fitInRows(roster: Roster, inactive: ReadonlySet<string>): boolean;
}

/** Whether a call is also for the agents that are not active. A tick of `every` is not. */
export function selectsStored({ tick, options }: GroupCall): boolean {
  return tick === undefined && (options as AllOptions).stored !== false;
}

/** The error for agents that must be active together, and cannot. */
export function tooManyForRows(kind: string, { named, sectors }: Topology): MeshError {
  const text = `all: the selected agents of ${kind} cannot all be active at once (at most ${named / sectors} in each of ${sectors} sectors); raise maxActive, call them without at, or select fewer with where or stored: false`;
  return new MeshError("MESH_TOO_MANY_AGENTS", text);
}

/** Makes the {@link KeySelector} of a mesh. */
export function keySelector(parts: MainParts, selections: KindSelections): KeySelector {
  async function* storedKeys(kind: string): AsyncGenerator<readonly string[]> {
    let page: readonly string[] = [];
    do {
      page = await parts.store.names(kind, page.at(-1), PAGE);
      yield page.map(keyOfName);
    } while (page.length === PAGE);
  }

  /** The keys that a call is for, before permissions are checked, in batches. A key may come twice. */
  async function* candidatesOf(call: GroupCall): AsyncGenerator<Iterable<string>> {
    const { kind, origin } = call;
    const { where, signal } = call.options as AllOptions;
    const outline = outlineIn(parts.kinds(), kind);
    if (where !== undefined) {
      const active = selectsStored(call) ? undefined : (await selections.roster(kind)).keys();
      // Search as the calling user. Otherwise the filter would reveal the values of fields that `find` hides from that
      // user.
      for await (const { key } of findAgents(parts, outline, where, signal && { signal }, origin))
        if (active?.has(key) !== false) yield [key];
    } else if (outline.remote) {
      const { roster, offline } = await selections.devices(kind, () => false);
      yield roster.keys();
      yield offline.map(keyOfName);
    } else {
      yield (await selections.roster(kind)).keys();
      if (selectsStored(call)) yield* storedKeys(kind);
    }
  }

  return {
    async keysOf(call, deferred) {
      const { kind, action, args, origin, maxSelected } = call;
      if (call.keys !== undefined) return new Set(call.keys);
      const outline = outlineIn(parts.kinds(), kind);
      const isRestricted = hasUser(origin) && (outline.hasRule || origin.admits !== undefined);
      const isNarrowed = ((call.options as AllOptions).where ?? maxSelected) !== undefined;
      if (!(isNarrowed || isRestricted || call.onlySelects || outline.actions[action]?.signal))
        return undefined;
      const keys = new Set<string>();
      for await (const batch of candidatesOf(call)) {
        for (const key of batch) keys.add(key);
        if (maxSelected === undefined || keys.size <= maxSelected) continue;
        const text = `limits.maxSelected: the server allows a client's all to select ${maxSelected} agents, and ${kind} has more; select fewer with where`;
        throw new MeshError("MESH_TOO_MANY_AGENTS", text);
      }
      if (!isRestricted) return keys;
      const request = { action, args };
      const allowed = await allowedKeys(parts.main, outline, origin, keys, request, !!deferred);
      for (const [key, verdict] of allowed) if (verdict === DEFERRED) deferred?.add(key);
      return new Set(allowed.keys());
    },

    async inactiveKeys(roster, keys) {
      const inactive = new Set<string>();
      let active: Set<string> | undefined;
      for await (const batch of keys ? [keys] : storedKeys(roster.kind))
        for (const key of batch) {
          active ??= roster.keys();
          if (!active.has(key)) inactive.add(key);
        }
      return inactive;
    },

    fitInRows({ kind, sectors: active }, inactive) {
      const { sectors, named } = parts.main.thread.view.topology;
      const needed = Int32Array.from({ length: sectors }, (_, i) => active[i]?.rows.length ?? 0);
      for (const key of inactive)
        if (++needed[sectorOfName(`${kind}:${key}`, sectors)] > named / sectors) return false;
      return true;
    },
  };
}
