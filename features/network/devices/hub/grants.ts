/** What a device may do: the capabilities that it gets, and the kinds that it may call. */
import { InvalidOptionError, MeshError } from "../../../../base/api/actor/errors.ts";
import type { RemoteKind } from "../../../../base/api/named/devices.ts";
import type { KindOutline } from "../../../../base/api/named/named-agents.ts";
import {
  type GrowingCapabilityTable,
  MAX_CAPABILITIES,
} from "../../../../base/coordination/registry/capability.ts";
import { indexOfAddress } from "../../../../base/coordination/topology/address.ts";
import type { Topology } from "../../../../base/coordination/topology/topology.ts";
import type { Warn } from "./warnings.ts";

/** No colon and no `CLASS_`, so that a claimed name cannot change the meaning of a selection. */
const CLAIMABLE = /^(?!CLASS_|all$|best_available$)[A-Za-z][\w.-]{0,63}$/;

/** The capabilities that a device gets of those that it claims. Throws InvalidOptionError for a name that none can have. */
export type Grant = (kind: RemoteKind, claimed: readonly string[], warn: Warn) => string[];

/** `tables` are main's, all alike. Nodes could not agree on the bit of a new name, so they grant only listed ones. */
export function capabilityGrants(
  tables: readonly GrowingCapabilityTable[],
  topology: Topology,
  allowsNew: boolean,
): Grant {
  /** The names that modules and remote kinds list. */
  const reserved = new Set(tables[0].names);

  return function grant({ name: kind, capabilities: listed, http }, claimed, warn) {
    const names = [...new Set(claimed)];
    // A service claims nothing: its capabilities are from the mesh's own options.
    if (http !== undefined) return names;
    const isListedOnly = listed !== undefined || !allowsNew;
    const granted = names.filter((name) =>
      isListedOnly ? listed?.includes(name) : !reserved.has(name),
    );
    if (granted.length < names.length) {
      const text = `a device joined without capabilities that it claimed; to grant them, list them in remoteKinds.${kind}.capabilities`;
      warn({ kind, capabilities: names.filter((name) => !granted.includes(name)) }, text);
    }
    if (isListedOnly) return granted;
    const added = granted.filter((name) => tables[0].bitOf(name) < 0);
    for (const name of added) {
      if (CLAIMABLE.test(name) && indexOfAddress(topology, name) < 0) continue;
      const expected = "a name of up to 64 letters, digits, _, . and - that is no selection";
      throw new InvalidOptionError("capabilities", name, expected);
    }
    const refused = added.splice(MAX_CAPABILITIES - tables[0].names.length);
    if (refused.length > 0) {
      const text = `a mesh has at most ${MAX_CAPABILITIES} capabilities, so a device joined without some; group devices by tags`;
      warn({ capabilities: refused }, text);
    }
    for (const table of tables) for (const name of added) table.add(name);
    return granted.filter((name) => !refused.includes(name));
  };
}

/**
 * Throws MESH_FORBIDDEN unless devices of `caller` may call agents of the kind `callee`. `allow` judges only users, so a
 * kind that has one must be listed.
 */
export function checkCall(
  caller: RemoteKind,
  callee: string,
  outline: KindOutline | undefined,
): void {
  if (caller.calls?.includes(callee) ?? !(outline?.remote || outline?.hasRule)) return;
  const text = `a device of ${caller.name} may not call ${JSON.stringify(callee)}; add it to remoteKinds.${caller.name}.calls`;
  throw new MeshError("MESH_FORBIDDEN", text);
}
