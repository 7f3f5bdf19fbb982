// Unchanged real servers as services. Time is counted in heartbeats: the probes of a further service.
import { expect, onTestFinished } from "vitest";
import { createMesh, until } from "../support/mesh.ts";
import { MockService } from "../support/mock-service.ts";
import { temporaryDirectory } from "../support/named.ts";
import { freePort } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";
import { express, nginx } from "../support/real-servers.ts";

testWith("nginx")(
  "a dead server is reported within three heartbeats, and is in use within two of its return",
  async () => {
    const app = await express(await freePort()).start();
    const proxy = await nginx(await freePort(), app.url, temporaryDirectory()).start();
    const metronome = await new MockService().start();
    onTestFinished(() => metronome.stop());
    const members = {
      direct: app.url,
      proxied: `${proxy.url}/app`,
      static: `${proxy.url}/static`,
      metronome: metronome.url,
    };
    const mesh = await createMesh({
      remoteKinds: { service: { http: { members } } },
      heartbeatMs: 700,
      workers: 1,
      watchdogMs: 60_000,
      log: "silent",
    });
    onTestFinished(() => mesh.stop({ deadlineMs: 0 }));

    /** The last errors of the services that are down, by key. */
    const down = async () =>
      Object.fromEntries(
        (await mesh.listAgents({ state: "offline" })).map(({ agentId, lastError }) => [
          agentId.replace("service:", ""),
          lastError?.message,
        ]),
      );
    const untilDown = (...keys: string[]) =>
      until(`${keys} are down`, async () => `${Object.keys(await down()).sort()}` === `${keys}`);
    const callAll = async () => {
      const calls = ["direct", "proxied", "static"].map((key) =>
        mesh.get("service", key).echo([1]),
      );
      expect(await Promise.all(calls)).toEqual([[1], [1], "pong"]);
    };
    const heartbeatsUntil = async (change: () => unknown, outcome: () => Promise<unknown>) => {
      const { length } = metronome.probes;
      await until("a heartbeat", () => metronome.probes.length > length);
      await change();
      const before = metronome.probes.length;
      await outcome();
      return metronome.probes.length - before;
    };
    await until("the quick first probes are over", () => metronome.probes.length > 3);
    await callAll();

    const outages = [
      {
        begin: () => app.kill(),
        end: () => app.start(),
        errors: { direct: "GET / failed: connection refused", proxied: "GET /app answered 502" },
      },
      {
        begin: () => app.signal("SIGSTOP"),
        end: () => app.signal("SIGCONT"),
        errors: {
          direct: "GET / failed: no answer within 560 ms",
          proxied: "GET /app failed: no answer within 560 ms",
        },
      },
      {
        begin: () => proxy.kill(),
        end: () => proxy.start(),
        errors: {
          proxied: "GET /app failed: connection refused",
          static: "GET /static failed: connection refused",
        },
      },
    ];
    for (const { begin, end, errors } of outages) {
      const keys = Object.keys(errors);
      expect(await heartbeatsUntil(begin, () => untilDown(...keys))).toBeLessThanOrEqual(3);
      expect(await down()).toEqual(errors);
      expect(await heartbeatsUntil(end, callAll)).toBeLessThanOrEqual(2);
      expect(await down()).toEqual({});
    }
    expect(mesh.circuits.list()).toEqual([]);
  },
  120_000,
);
