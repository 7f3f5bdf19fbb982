import type { Clock } from "../../api/actor/ports.ts";
import type { JoinedNode, NodeCode } from "../../api/mesh/node-api.ts";
import { type FeatureRequest, isVersion, supports } from "../../named/calls/code-features.ts";
import type { NamedClient } from "../../named/client.ts";
import { nameOf } from "./transport/node-message.ts";

/** How long calls wait for the kinds and actions of a node that has left, ms. */
const ABSENT_MS = 600_000;
/** How long they wait for a node that has joined to publish its kinds, ms. */
const JOINING_MS = 60_000;

/**
 * Moves a sector whose calls need the kinds of another node. Returns a function that publishes the kinds that this node
 * can run. Call it about once a second: a write that fails is repeated then.
 */
export function rollingUpgrade(
  node: JoinedNode,
  named: NamedClient,
  clock: Clock,
): () => Promise<void> {
  /** By node key: since when it has been listed but not live, or live but not listed, ms. */
  let sinceMs = new Map<string, number>();
  let isWriting = false;
  named.onMissingFeature(onMissing);

  function onMissing({ sector, feature }: FeatureRequest): boolean {
    const { code = {} } = node.config;
    // A state proves that such code exists, and nothing else can run the agent.
    if (!isVersion(feature) && !Object.values(code).some((each) => supports(each, feature)))
      return compare().unlisted.some((key) => ageMs(key) < JOINING_MS);
    node.require(sector, feature);
    return true;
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
    const { absent } = compare();
    const expired = absent.filter((each) => ageMs(each) > ABSENT_MS);
    if (isWriting || (config.code?.[nameOf(key)]?.key === key && expired.length === 0)) return;
    const kinds: NodeCode["kinds"] = Object.fromEntries(
      named.kinds.map(({ name, version, actions }) => [name, [version, ...Object.keys(actions)]]),
    );
    isWriting = true;
    await node
      .updateConfig(({ code = {} }) => {
        const kept = Object.entries(code).filter(([, each]) => !expired.includes(each.key));
        return { code: { ...Object.fromEntries(kept), [nameOf(key)]: { key, kinds } } };
      })
      .catch(() => {});
    isWriting = false;
  };
}
