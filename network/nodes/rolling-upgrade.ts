import type { Clock } from "../../api/actor/ports.ts";
import type { JoinedNode, NodeCode } from "../../api/mesh/node-api.ts";
import { type FeatureRequest, isVersion, supports } from "../../named/calls/code-features.ts";
import type { NamedClient } from "../../named/client.ts";
import { nameOf } from "./transport/node-message.ts";

/** How long calls wait for the kinds and actions of a node that has left, ms. */
const ABSENT_MS = 600_000;
/** How long they wait for a node that has joined to publish its kinds, ms. */
const JOINING_MS = 60_000;

/** Publishes the kinds that this node can run, and moves a sector whose calls need those of another node. */
export class RollingUpgrade {
  readonly #node: JoinedNode;
  readonly #named: NamedClient;
  readonly #clock: Clock;
  /** By node key: since when it has been listed but not live, or live but not listed, ms. */
  #sinceMs = new Map<string, number>();
  #isWriting = false;

  constructor(node: JoinedNode, named: NamedClient, clock: Clock) {
    this.#node = node;
    this.#named = named;
    this.#clock = clock;
    named.onMissingFeature((request) => this.#onMissing(request));
  }

  /** Call it about once a second. A write that fails is repeated then. */
  async tick(): Promise<void> {
    const { key, config } = this.#node;
    const { absent } = this.#compare();
    const expired = absent.filter((each) => this.#ageMs(each) > ABSENT_MS);
    if (this.#isWriting || (config.code?.[nameOf(key)]?.key === key && expired.length === 0))
      return;
    const kinds: NodeCode["kinds"] = Object.fromEntries(
      this.#named.kinds.map(({ name, version, actions }) => [
        name,
        [version, ...Object.keys(actions)],
      ]),
    );
    this.#isWriting = true;
    await this.#node
      .updateConfig(({ code = {} }) => {
        const kept = Object.entries(code).filter(([, each]) => !expired.includes(each.key));
        return { code: { ...Object.fromEntries(kept), [nameOf(key)]: { key, kinds } } };
      })
      .catch(() => {});
    this.#isWriting = false;
  }

  #onMissing({ sector, feature }: FeatureRequest): boolean {
    const { code = {} } = this.#node.config;
    // A state proves that such code exists, and nothing else can run the agent.
    if (!isVersion(feature) && !Object.values(code).some((each) => supports(each, feature)))
      return this.#compare().unlisted.some((key) => this.#ageMs(key) < JOINING_MS);
    this.#node.require(sector, feature);
    return true;
  }

  #compare(): { absent: string[]; unlisted: string[] } {
    const { key, others, config } = this.#node;
    const live = [key, ...others.values()];
    const listed = Object.values(config.code ?? {}).map((each) => each.key);
    const absent = listed.filter((each) => !live.includes(each));
    const unlisted = live.filter((each) => !listed.includes(each));
    const nowMs = this.#clock.nowMs();
    this.#sinceMs = new Map(
      [...absent, ...unlisted].map((each) => [each, this.#sinceMs.get(each) ?? nowMs]),
    );
    return { absent, unlisted };
  }

  #ageMs(key: string): number {
    return this.#clock.nowMs() - (this.#sinceMs.get(key) as number);
  }
}
