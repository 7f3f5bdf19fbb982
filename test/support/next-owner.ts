// Meshes in which one agent, the subject, is replaced in its place.
import { expect } from "vitest";
import { conflict, defineAgent, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

/** How a test replaces the subject. */
export interface Replacement {
  /** The subject's address, and that of its next owner. */
  readonly first: string;
  readonly next: string;
  /** An agent that stays. */
  readonly other: string;
  /** One that gets no messages, with the subject's class and worker. */
  readonly twin: string;
  /** Whether the subject's cluster leaves with it. */
  readonly isWhole: boolean;
  options(agent: object): object;
  begin?(mesh): Promise<unknown>;
  remove(mesh): Promise<unknown>;
  add(mesh): Promise<unknown>;
}

const SLOT = "sector-2/cluster-1/agent-1";

/** Four clusters of one agent. */
export const SCALED: Replacement = {
  first: SLOT,
  next: SLOT,
  other: "sector-1/cluster-1/agent-1",
  twin: "sector-2/cluster-2/agent-1",
  isWhole: true,
  options: (agent) => ({
    agent,
    topology: {
      sectors: 2,
      clustersPerSector: 2,
      agentsPerCluster: 1,
      spawnCapacity: 8,
      classes: { CLASS_E_LOCAL: 1 },
    },
  }),
  async remove(mesh) {
    const within = clusterOf(SLOT);
    expect(await mesh.scale.remove(1, { within, drainMs: 500 })).toMatchObject({ removed: 1 });
  },
  add: (mesh) => mesh.scale.add(1, { stableBeats: 1 }),
};

/** A role with one place, whose next owner has the key `key`. */
export function member(key: string): Replacement {
  return {
    first: "site/sensor-a",
    next: `site/sensor-${key}`,
    other: "site/hub-1",
    twin: "site/hub-2",
    isWhole: false,
    options: (agent) => ({
      agent: { hub: agent, sensor: agent },
      tree: { site: { agents: { hub: 3, sensor: { max: 1 } } } },
    }),
    begin: (mesh) => mesh.add("site/sensor", "a"),
    remove: async (mesh) => expect(await mesh.remove("sensor-a")).toBe(true),
    add: (mesh) => mesh.add("site/sensor", key),
  };
}

/** A group with one place, whose next owner has the key `key`. */
export function site(key: string): Replacement {
  return {
    first: "site-a/sensor",
    next: `site-${key}/sensor`,
    other: "office/hub-1",
    twin: "office/hub-2",
    isWhole: true,
    options: (agent) => ({
      agent: { hub: agent, sensor: agent },
      tree: { site: { max: 1, agents: { sensor: 1 } }, office: { agents: { hub: 3 } } },
      workers: 1,
    }),
    begin: (mesh) => mesh.add("site", "a"),
    remove: async (mesh) => expect(await mesh.remove("site-a")).toBe(true),
    add: (mesh) => mesh.add("site", key),
  };
}

/** The cluster of an agent's address. */
export function clusterOf(address: string): string {
  return address.slice(0, address.lastIndexOf("/"));
}

const addressOf = (ctx): string => ctx.name ?? ctx.address;

/** Starts a mesh with the subject in it. `log` has each start, message and act of each agent. */
export async function placeOf(way: Replacement, options: object = {}) {
  const log: { address: string; event: unknown }[] = [];
  /** By address: how long its messages take, ms. */
  const delays = new Map<string, number>();
  const agent = defineAgent({
    init(ctx) {
      log.push({ address: addressOf(ctx), event: "init" });
      return { lies: false };
    },
    receive(state, message, ctx) {
      if (message === "crash") throw new Error("crashed");
      if (message === "lie") state.lies = true;
      if (message === "question") return ready(state.lies);
      if (message === "damaged")
        return conflict({ type: "HASH_MISMATCH", expected: "aa", received: "bb" });
      if (message.to !== undefined) ctx.tell(message.to, message.message);
      log.push({ address: addressOf(ctx), event: message });
      const ms = delays.get(addressOf(ctx));
      return ms === undefined ? ready() : ctx.timers.sleep(ms).then(() => ready());
    },
    act(_, message, ctx) {
      log.push({ address: addressOf(ctx), event: `act ${message}` });
    },
    snapshot: (state) => state,
    restore: (state) => state,
  });
  const mesh = await testMesh({ ...way.options(agent), log: "silent", ...options });
  await way.begin?.(mesh);

  async function replace(): Promise<void> {
    await way.remove(mesh);
    delays.clear();
    log.length = 0;
    await way.add(mesh);
  }

  /** What the next owner has done. */
  const events = () => log.filter(({ address }) => address === way.next).map(({ event }) => event);
  return { mesh, delays, replace, events };
}
