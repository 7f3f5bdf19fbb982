/** What nodes with different code know about each other during a rolling upgrade. */
import type { Clock } from "../../../base/api/actor/ports.ts";
import type { JoinedNode, NodeCode, SharedConfig } from "../../../base/api/mesh/node-api.ts";
import { isNamedRow, type Topology } from "../../../base/coordination/topology/topology.ts";
import {
  type FeatureRequest,
  type FeatureStatus,
  isVersion,
  publishedKinds,
  storedFeatures,
  supports,
} from "../../named/calls/code-features.ts";
import type { NamedClient } from "../../named/client.ts";
import { isNewerFormat } from "../../named/state/record.ts";
import type { SectorStart } from "./gateway/sector-migration.ts";
import { keyOf } from "./leases/lease-records.ts";
import type { CodeView } from "./leases/sector-needs.ts";
import { nameOf } from "./transport/node-message.ts";

/**
 * How long calls wait for the kinds and actions of a node that has left, ms. A caller waits for that node's `version`
 * only if that node started after this one, because otherwise this is a rollback.
 */
const ABSENT_MS = 600_000;
/** How long calls wait for a node that has just joined to publish its kinds, ms. */
const JOINING_MS = 60_000;

/** Describes which code each node runs, as the node `self` sees it. `ownKinds` must always return the same kinds. */
export function codeView(
  self: string,
  ownKinds: () => NodeCode["kinds"],
  config: () => SharedConfig,
): CodeView {
  let kinds: NodeCode["kinds"] | undefined;
  let features: readonly string[] | undefined;
  return {
    hasFeature({ name, incarnation }, feature): boolean {
      kinds ??= ownKinds();
      if (name === self) return supports(kinds, feature);
      const code = config().code?.[name];
      // An entry with another key is from an earlier run of that node, which may have had other code.
      return code?.key === keyOf({ node: name, incarnation }) && supports(code.kinds, feature);
    },

    storedFeatures(): readonly string[] {
      features ??= storedFeatures(ownKinds());
      return features;
    },
  };
}

/**
 * Whether a live node has this kind and all kinds of this node, as while a release that adds the kind is rolled out. This
 * node's code then cannot have renamed the kind.
 */
export function isServedByNewerCode(node: JoinedNode, named: NamedClient, kind: string): boolean {
  const live = [...node.others.values()];
  const needed = [kind, ...named.kinds.map(({ name }) => name)];
  return Object.values(node.config.code ?? {}).some(
    ({ key, kinds }) => live.includes(key) && needed.every((each) => supports(kinds, each)),
  );
}

/** Whether a sector's states include a named agent's record in a format of a later release. */
export function hasNewerRecords(topology: Topology, start: SectorStart): boolean {
  if (typeof start === "string") return false;
  return start.some(({ states }) =>
    states.some(
      ([row, state]) =>
        isNamedRow(topology, row) && state instanceof Uint8Array && isNewerFormat(state),
    ),
  );
}

/**
 * Moves a sector whose calls need the kinds of another node. Returns a function that publishes the kinds that this node
 * can run. Call it about once a second: a write that fails is repeated then.
 */
export function rollingUpgrade(
  node: JoinedNode,
  named: NamedClient,
  clock: Clock,
): () => Promise<void> {
  /**
   * By node key: since when the node has had published kinds but not been live, or been live without published kinds,
   * ms.
   */
  let sinceMs = new Map<string, number>();
  /** The keys of the nodes that had published their kinds before this one. */
  let earlierKeys: readonly string[] | undefined;
  let isWriting = false;
  named.onMissingFeature(onMissing);

  function onMissing({ sector, feature }: FeatureRequest): FeatureStatus {
    const { code = {} } = node.config;
    // Also require the features that this node's stored data needs. Otherwise a call of a kind or action that this code
    // has dropped would move the sector to older code, and its states would then move it back here.
    const needed = isVersion(feature)
      ? [feature]
      : [feature, ...storedFeatures(publishedKinds(named.kinds))];
    const able = Object.values(code)
      .filter(({ kinds }) => needed.every((each) => supports(kinds, each)))
      .map(({ key }) => key);
    // Require a state version even if no node lists it. The stored state proves that such code exists, and no other
    // code can run the agent.
    if (able.length > 0 || isVersion(feature)) node.require(sector, feature);
    const { absent, unlisted } = compare();
    if (unlisted.some((key) => ageMs(key) < JOINING_MS)) return "available";
    if (!isVersion(feature)) return able.length > 0 ? "available" : "unknown";
    if (able.some((key) => !absent.includes(key))) return "available";
    // Older code that has started after the newer code is a rollback, so the newer nodes will not return.
    return able.some((key) => !earlierKeys?.includes(key)) ? "absent" : "awaited";
  }

  function compare(): { absent: string[]; unlisted: string[] } {
    const { key, others, config } = node;
    const live = [key, ...others.values()];
    const listed = Object.values(config.code ?? {}).map((each) => each.key);
    const absent = listed.filter((each) => !live.includes(each));
    const unlisted = live.filter((each) => !listed.includes(each));
    const nowMs = clock.nowMs();
    sinceMs = new Map([...absent, ...unlisted].map((each) => [each, sinceMs.get(each) ?? nowMs]));
    return { absent, unlisted };
  }

  function ageMs(key: string): number {
    return clock.nowMs() - (sinceMs.get(key) as number);
  }

  return async function tick(): Promise<void> {
    const { key, config } = node;
    earlierKeys ??= Object.values(config.code ?? {}).map((each) => each.key);
    const { absent } = compare();
    const expired = absent.filter((each) => ageMs(each) > ABSENT_MS);
    if (isWriting || (config.code?.[nameOf(key)]?.key === key && expired.length === 0)) return;
    const kinds = publishedKinds(named.kinds);
    isWriting = true;
    await node
      .updateConfig(({ code = {} }) => {
        const kept = Object.entries(code).filter(([, each]) => !expired.includes(each.key));
        return { code: { ...Object.fromEntries(kept), [nameOf(key)]: { key, kinds } } };
      })
      // If the write fails, the next tick tries again.
      .catch(() => {});
    isWriting = false;
  };
}
