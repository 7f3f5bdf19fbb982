// Services on two nodes, with a real PostgreSQL.
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { expect, onTestFinished } from "vitest";
import { createMesh, until } from "../support/mesh.ts";
import { answer, MockService } from "../support/mock-service.ts";
import { temporaryDirectory } from "../support/named.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";

const KEYS = Array.from({ length: 12 }, (_, i) => `s${i}`);
const WAIT_MS = 60_000;

testWith("postgresql")(
  "either node calls and lists every service, and one takes over those of the other",
  async () => {
    const postgres = await PostgresServer.start({ durable: false });
    onTestFinished(() => postgres.stop());
    const server = await new MockService().start();
    onTestFinished(() => server.stop());
    const members = Object.fromEntries(
      KEYS.map((key, i) => [key, { url: `${server.url}/${key}`, tags: { isEven: i % 2 === 0 } }]),
    );
    const root = temporaryDirectory();
    const start = async (name: string) => {
      const mesh = await createMesh({
        remoteKinds: { service: { http: { members } } },
        heartbeatMs: 1000,
        maxActive: 128,
        workers: 1,
        watchdogMs: 60_000,
        log: "silent",
        dataDir: join(root, name),
        store: { url: postgres.url(), password: OWNER_PASSWORD },
        nodes: { name, expected: 2, leaseMs: 15_000 },
      });
      onTestFinished(() => mesh.stop({ deadlineMs: 0 }), WAIT_MS);
      return mesh;
    };
    const [a, b] = await Promise.all([start("a"), start("b")]);
    const untilActive = (count: number) =>
      until(
        `${count} are up`,
        async () => (await a.listAgents({ state: "active" })).length === count,
        WAIT_MS,
      );
    await untilActive(KEYS.length);
    const far = KEYS.find((key) => a.nodes.hostOf(`service:${key}`) === "b");
    expect(await a.get("service", far).echo(7)).toBe(7);
    const even = await b
      .all("service", { where: { isEven: true }, at: "in 1s", windowMs: WAIT_MS })
      .flush();
    expect(even).toMatchObject({ selected: 6, ready: 6 });

    server.onProbe = (response, request) =>
      answer(request.url === `/${far}` ? 502 : 200)(response, request);
    await untilActive(KEYS.length - 1);
    expect((await a.listAgents({ worst: true }))[0]).toMatchObject({
      agentId: `service:${far}`,
      lastError: { message: `GET /${far} answered 502` },
      isUnclassified: true,
    });

    // These wait on node b, because their service is down, and move with it.
    for (const n of [1, 2]) await a.get("service", far, { oneWay: true }).note(n);
    await b.stop();
    server.onProbe = answer(200);
    await untilActive(KEYS.length);
    const notes = () => server.posts.filter(({ url }) => url.endsWith("/note"));
    await until("the calls that waited are sent", () => notes().length === 2, WAIT_MS);
    expect((await a.all("service", { windowMs: WAIT_MS }).flush()).ready).toBe(KEYS.length);
    expect(server.posts).toHaveLength(1 + 6 + 2 + KEYS.length);

    // During a takeover, a list has every service, or says that it has not.
    const c = await start("c");
    const hasMoved = (key: string) => a.nodes.hostOf(`service:${key}`) === "c";
    await until("c has services", () => KEYS.some(hasMoved), WAIT_MS);
    await untilActive(KEYS.length);
    await c.stop({ deadlineMs: 0 });
    let rows = await a.listAgents({ within: "service:*" });
    while (rows[0]?.silent !== undefined) {
      await setImmediate();
      rows = await a.listAgents({ within: "service:*" });
    }
    expect(rows).toHaveLength(KEYS.length);
  },
  300_000,
);
