// Real nginx, Python and PostgreSQL as members, with a script in place of Docker.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import { join } from "node:path";
import { expect, onTestFinished, vi } from "vitest";
import { until } from "../support/mesh.ts";
import { answer } from "../support/mock-service.ts";
import { temporaryDirectory } from "../support/named.ts";
import { freePort } from "../support/nats-server.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";
import { projectWith, ROOT } from "../support/project.ts";
import { nginx, python } from "../support/real-servers.ts";
import {
  mockService,
  recordingWebhook,
  standInDocker,
  startFleet,
} from "../support/supervised-fleet.ts";

const WAIT_MS = 90_000;

async function startPostgres() {
  const postgres = await PostgresServer.start({ durable: false });
  onTestFinished(() => postgres.stop());
  return postgres;
}

testWith("nginx", "python3", "postgresql")(
  "a killed server is restarted once and reported both ways, and one that cannot start is given up",
  async () => {
    const postgres = await startPostgres();
    const app = await python(await freePort(), 0, 0).start();
    const web = await nginx(await freePort(), app.url, temporaryDirectory()).start();
    const starts = { web: () => web.start(), app: () => app.start(), db: () => postgres.run() };
    const docker = await standInDocker((key) => starts[key]());
    const webhook = await recordingWebhook();
    const members = {
      web: { url: web.url, health: "/static/", expect: [200] },
      app: app.url,
      db: `tcp://127.0.0.1:${postgres.port}`,
      broken: { url: `tcp://127.0.0.1:${await freePort()}`, startupMs: 200 },
    };
    const mesh = await startFleet(
      { restart: docker.restart, startupMs: 3000, members },
      { alerts: [{ url: webhook.url }] },
    );
    const { services } = mesh.devices;
    const keys = Object.keys(starts);
    await until("all are up", () =>
      keys.every((key) => services.states().get(`service:${key}`) === "up"),
    );

    await Promise.all([web.kill(), app.kill(), postgres.kill()]);
    await until("all is reported", () => webhook.alerts().length >= 8, WAIT_MS);
    for (const name of keys.map((key) => `service:${key}`)) {
      expect(webhook.alerts(name)).toEqual([`firing ${name}`, `resolved ${name}`]);
      expect(await services.outages({ service: name })).toMatchObject([
        { endMs: expect.any(Number), restarts: [{}] },
      ]);
    }
    expect(docker.restarted().sort()).toEqual(["app", "broken", "broken", "broken", "db", "web"]);
    expect(await mesh.alerts.list()).toMatchObject([
      {
        subject: "service:broken",
        text: expect.stringContaining("given up after 3 restarts (the last: exit code 1)"),
      },
    ]);
    expect(mesh.kpis().recoveryTime.count).toBe(3);
  },
  240_000,
);

testWith("python3")("a server that boots, or works on a request, is left alone", async () => {
  const docker = await standInDocker(() => {});
  const busy = await python(await freePort(), 0, 8).start();
  const booting = python(await freePort(), 2, 0);
  const members = {
    busy: { url: busy.url, startupMs: 0, probeTimeoutMs: 2000 },
    booting: { url: booting.url, startupMs: 600_000 },
  };
  const mesh = await startFleet({ restart: docker.restart, members });
  const { services } = mesh.devices;
  await Promise.all([mesh.get("service", "busy", { timeoutMs: WAIT_MS }).work(), booting.start()]);
  await until("it has booted", () => services.states().get("service:booting") === "up");
  expect(docker.restarted()).toEqual([]);
  expect(await services.outages()).toMatchObject([{ service: "service:booting", restarts: [] }]);
});

testWith("postgresql").each(["its own disk", "PostgreSQL"])(
  "outages in %s outlast a kill -9, and no alert is repeated",
  async (place) => {
    const postgres = place === "PostgreSQL" ? await startPostgres() : undefined;
    const [service, webhook] = [await mockService(), await recordingWebhook()];
    const dead = new Set(["/brief", "/lasting"]);
    service.onProbe = (response, request) =>
      answer(dead.has(request.url) ? 502 : 200)(response, request);
    const directory = temporaryDirectory();
    const http = {
      probeTimeoutMs: 20_000,
      startupMs: 0,
      members: { brief: `${service.url}/brief`, lasting: `${service.url}/lasting` },
    };
    const options = {
      dataDir: join(directory, "data"),
      alerts: [{ url: webhook.url }],
      ...(postgres && {
        store: { url: postgres.url(), password: OWNER_PASSWORD },
        nodes: { name: "pi", leaseMs: 5000 },
      }),
    };
    const all = {
      ...options,
      remoteKinds: { service: { http } },
      heartbeatMs: 300,
      maxActive: 1000,
      workers: 1,
      watchdogMs: 60_000,
      log: "silent",
    };
    // It answers each line with its outages, and how many alerts wait. The store does its work in order.
    const program = join(directory, "main.mjs");
    writeFileSync(
      program,
      `import { createMesh } from ${JSON.stringify(join(ROOT, "dist/index.js"))};
      const mesh = await createMesh(${JSON.stringify(all)});
      process.on("message", async () => {
        const [{ waiting }] = mesh.alerts.webhooks();
        for (let i = 0; i < 3; i++) await mesh.devices.services.outages();
        process.send({ waiting, outages: await mesh.devices.services.outages() });
      });
      process.send({});`,
    );
    const child = spawn(process.execPath, [program], {
      stdio: ["ignore", "inherit", "inherit", "ipc"],
    });
    onTestFinished(() => void child.kill("SIGKILL"));
    await once(child, "message");
    const ask = async () => child.send("") && (await once(child, "message"))[0];
    await until("both are down", async () => (await ask()).outages.length === 2, WAIT_MS);
    dead.delete("/brief");
    await until(
      "all is delivered",
      async () => webhook.alerts().length === 3 && (await ask()).waiting === 0,
      WAIT_MS,
    );
    const { outages } = await ask();
    child.kill("SIGKILL");
    await once(child, "exit");
    if (postgres) rmSync(options.dataDir, { recursive: true });

    const mesh = await startFleet(http, options);
    await until("its alert is listed", async () => (await mesh.alerts.list()).length > 0, WAIT_MS);
    expect(await mesh.devices.services.outages()).toEqual(outages);
    const { startMs } = outages.find(({ endMs }) => endMs === undefined);
    expect(
      Math.abs((await mesh.why("service:lasting")).health.stateSinceMs - startMs),
    ).toBeLessThan(50);
    dead.clear();
    await until("it is resolved", () => webhook.alerts().length > 3, WAIT_MS);
    expect(webhook.alerts().slice(3)).toEqual(["resolved service:lasting"]);
  },
  300_000,
);

testWith("openssl")("a private certificate is accepted with insecure, or with its CA", async () => {
  const pem = join(temporaryDirectory(), "nas.pem");
  const request =
    "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=nas -addext subjectAltName=IP:127.0.0.1";
  execFileSync("openssl", [...request.split(" "), "-keyout", `${pem}.key`, "-out", pem], {
    stdio: "ignore",
  });
  const tls = { cert: readFileSync(pem), key: readFileSync(`${pem}.key`) };
  const server = createServer(tls, (_, response) => response.end("ok"));
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  const url = `https://127.0.0.1:${server.address().port}`;
  const mesh = await startFleet({ members: { strict: url, lenient: { url, insecure: true } } });
  expect(await mesh.get("service", "lenient").ping()).toBe("ok");
  await until("the other is down", () => mesh.status().agents.offline === 1);
  expect((await mesh.why("service:strict")).health.lastError.message).toContain(
    "NODE_EXTRA_CA_CERTS",
  );

  vi.stubEnv("NODE_EXTRA_CA_CERTS", pem);
  onTestFinished(() => void vi.unstubAllEnvs());
  const { stdout } = await projectWith({
    "main.js": `import { createMesh } from "mesh-30k";
      const mesh = await createMesh({ remoteKinds: { service: { http: { members: { nas: "${url}" } } } }, workers: 1 });
      console.log(await mesh.get("service", "nas").ping());
      await mesh.stop();`,
  }).node("main.js");
  expect(stdout).toBe("ok\n");
});
