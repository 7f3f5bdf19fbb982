// One mesh with named agents, devices and services that a test controls in the same way.
import { setTimeout as sleep } from "node:timers/promises";
import { joinMesh } from "../../dist/features/client/node.js";
import { conflict, serveMesh } from "../../dist/index.js";
import { createMesh, until } from "./mesh.ts";
import { answer, MockService } from "./mock-service.ts";

export const POOL_KINDS = new URL("../agents/pool-kinds.mjs", import.meta.url);
export const KEYS = ["a", "b", "c"];

/** How an agent does its action `work`, which otherwise answers "done" at once. */
export interface Behavior {
  readonly delayMs?: number;
  readonly fails?: boolean;
  readonly disagrees?: boolean;
}

/** The agents `a`, `b` and `c` of one kind. They also have the action `double`. */
export interface Fleet {
  readonly kind: string;
  /** The reason that the mesh gives for an agent that was taken down. */
  readonly downReason: string;
  /** What the last error of an agent that `fails` contains. */
  readonly error: string;
  behave(key: string, behavior: Behavior): unknown;
  takeDown(key: string): Promise<unknown>;
  bringBack(key: string): Promise<unknown>;
}

/** Starts the mesh, and resolves when all nine agents are up. */
export async function startThreeFleets() {
  const servers = new Map(KEYS.map((key) => [key, new MockService()]));
  await Promise.all(Array.from(servers.values(), (server) => server.start()));
  const members = Object.fromEntries(
    Array.from(servers, ([key, { url }]) => [key, { url, capabilities: ["serve"] }]),
  );
  const mesh = await createMesh({
    kinds: POOL_KINDS,
    remoteKinds: { lamp: {}, service: { http: { members } } },
    supervision: { backoff: { firstMs: 1, maxMs: 1 } },
    maxActive: 64,
    workers: 1,
    heartbeatMs: 1000,
    watchdogMs: 60_000,
    log: "silent",
  });
  const server = await serveMesh(mesh, { port: 0 });
  const rowOf = async (name: string) => (await mesh.listAgents({ within: name }))[0];

  const named: Fleet = {
    kind: "clerk",
    downReason: "quarantined",
    error: "out of paper",
    behave: (key, behavior) => mesh.get("clerk", key).behave(behavior),
    takeDown: (key) =>
      until("it is quarantined", async () => {
        await mesh.kill(`clerk:${key}`);
        return (await rowOf(`clerk:${key}`)).downReason === "quarantined";
      }),
    bringBack: (key) => mesh.heal(`clerk:${key}`),
  };

  const behaviors = new Map<string, Behavior>();
  const joined = new Map<string, { close(): Promise<void> }>();
  const keyStore = new Map();
  const { joinToken } = mesh.devices.kinds.get("lamp");
  const devices: Fleet = {
    kind: "lamp",
    downReason: "unreachable",
    error: "out of paper",
    behave: (key, behavior) => behaviors.set(key, behavior),
    takeDown: (key) => joined.get(key).close(),
    async bringBack(key) {
      async function work({ signal }) {
        const { delayMs, fails, disagrees } = behaviors.get(key) ?? {};
        if (delayMs) await sleep(delayMs, undefined, { signal });
        if (fails) throw new Error("out of paper");
        return disagrees ? conflict({ type: "DATA_CONTRADICTION" }) : "done";
      }
      const options = { url: server.origin, joinToken, keyStore, capabilities: ["shine"] };
      const actions = { work, double: (_ctx, number: number) => 2 * number };
      joined.set(key, await joinMesh({ ...options, kind: "lamp", key, actions, onStatus() {} }));
    },
  };

  const services: Fleet = {
    kind: "service",
    downReason: "unreachable",
    error: "500",
    behave(key, { delayMs = 0, fails, disagrees }) {
      const respond = answer(fails ? 500 : disagrees ? 409 : 200, "done");
      servers.get(key).onPost = (response, request) =>
        request.url === "/double"
          ? answer(200, 2 * JSON.parse(request.body))(response, request)
          : setTimeout(respond, delayMs, response, request).unref();
    },
    takeDown: (key) => servers.get(key).stop(),
    bringBack: (key) => servers.get(key).start(),
  };

  const fleets = { "named agents": named, devices, services };
  await Promise.all(KEYS.map((key) => devices.bringBack(key)));
  for (const fleet of Object.values(fleets))
    await Promise.all(KEYS.map((key) => fleet.behave(key, {})));
  await until("all are up", () => mesh.status().agents.active === 3 * KEYS.length, 60_000);

  async function stop(): Promise<void> {
    await Promise.all(Array.from(joined.values(), (device) => device.close()));
    await server.close();
    await mesh.stop({ deadlineMs: 0 });
    await Promise.all(Array.from(servers.values(), (each) => each.stop()));
  }
  return { mesh, server, fleets, rowOf, stop };
}
