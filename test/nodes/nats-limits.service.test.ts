// Servers and accounts with the limits of hosted NATS, and the errors of NATS services.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Kvm } from "@nats-io/kv";
import { connect, headers } from "@nats-io/transport-node";
import { expect, onTestFinished } from "vitest";
import { openBus } from "../../features/network/nodes/open-bus.ts";
import { createMesh } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");
const MIB = 1024 * 1024;
const ONE = {
  topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 9 },
  workers: 1,
  log: "silent",
};

async function startServer(config = "") {
  const file = join(temporaryDirectory(), "nats.conf");
  writeFileSync(file, config);
  const server = await NatsServer.start(["-c", file]);
  onTestFinished(() => server.stop());
  return server;
}

async function clientOf({ url }) {
  const connection = await connect({ servers: url });
  onTestFinished(() => connection.close());
  return connection;
}

/** Opens a node's bus in an account that requires `max_bytes`; `sizes` has each stream's in MiB. */
async function busWithin(limits, serverLimits = "") {
  const server = await startServer(`${serverLimits}
    accounts { A { jetstream { max_bytes_required: true, ${limits} }, users: [{ user: a, password: a }] } }
    no_auth_user: a`);
  const errors = [];
  const log = { debug() {}, info() {}, warn() {}, error: (_, text) => errors.push(text) };
  const bus = await openBus({ join: server.url, name: "one", frames: "jetstream" }, "m", log);
  onTestFinished(() => bus.close());
  const { streams } = await new Kvm(await clientOf(server)).js.jetstreamManager();
  const sizes = {};
  for await (const { config } of streams.list()) sizes[config.name] = config.max_bytes / MIB;
  return { bus, errors, sizes };
}

test.each([
  ["max_file: 4GB, max_mem: 1GB", [16, 1024, 1024, 64]],
  ["max_file: 80MB, max_mem: 20MB", [16, 32, 16, 16]],
  [
    "max_file: 4GB, max_mem: 1GB, disk_max_stream_bytes: 10MB, mem_max_stream_bytes: 8MB",
    [10, 10, 10, 8],
  ],
])("an account that requires max_bytes gets streams that fit: %s", async (limits, expected) => {
  const { sizes } = await busWithin(limits);
  expect(["KV_m", "m-journals", "KV_m-states", "m-frames"].map((name) => sizes[name])).toEqual(
    expected,
  );
});

test("a full stream of journal copies keeps its entries, and says so once", async () => {
  const { bus, errors } = await busWithin("disk_max_stream_bytes: 1MB");
  const written = [];
  for (let i = 0; i < 5; i++)
    written.push((await bus.append("log", Buffer.alloc(300_000), undefined)).ok);
  expect(written).toEqual([true, true, true, false, false]);
  expect((await bus.entries("log")).map(({ number }) => number)).toEqual([1, 2, 3]);
  expect(errors).toEqual([expect.stringContaining("raise its max_bytes")]);
});

test.each([
  [196_608, /at most 32768, or a max_payload of at least 262144: .* accepts 196608 bytes/],
  [65_536, /expected a max_payload of at least 262144: .* accepts 65536 bytes/],
])("a max_payload of %i is refused with the server's limit", async (bytes, expected) => {
  const { url } = await startServer(`max_payload: ${bytes}`);
  const nodes = { join: url, secret: "s".repeat(32) };
  await expect(createMesh({ ...ONE, agent: { human: {} }, nodes })).rejects.toThrow(expected);
});

test.each(["ws", "WSS"])(
  "a %s:// URL is refused at the start, without its login",
  async (scheme) => {
    const url = `nats://127.0.0.1:1,${scheme}://ann:word@127.0.0.1:1`;
    const refusal = (field) => new RegExp(`${field}: expected nats:// or tls://.*"${scheme}://127`);
    await expect(createMesh({ ...ONE, agent: { nats: { url } } })).rejects.toThrow(
      refusal("agent.nats.url"),
    );
    const nodes = { join: url, secret: "s".repeat(32) };
    await expect(createMesh({ ...ONE, agent: { human: {} }, nodes })).rejects.toThrow(
      refusal("nodes.join"),
    );
  },
);

test("the errors of a service map by their code, whatever the description and body", async () => {
  const server = await startServer();
  const service = await clientOf(server);
  const seen = new Set();
  service.subscribe("mesh.agents.ask.>", {
    callback(_, request) {
      const { id, message } = request.json();
      if (seen.size === seen.add(id).size) return request.respond('"retried"');
      const said = headers();
      if (message.code) said.set("Nats-Service-Error-Code", message.code);
      said.set("Nats-Service-Error", message.text ?? "no room");
      request.respond(message.body ?? "", { headers: said });
    },
  });
  await service.flush();
  const nats = { url: server.url, backoffMs: 1, maxResponseBytes: 100 };
  await using mesh = await createMesh({ ...ONE, agent: { nats } });
  let agents = 0;
  const outcome = (error) =>
    mesh.ask(`sector-1/cluster-1/agent-${++agents}`, error).then(
      ({ value, conflict }) => value ?? conflict,
      ({ message }) => message,
    );
  const [long, detail] = ["x".repeat(200), { type: "HASH_MISMATCH" }];
  expect(await outcome({ code: "409" })).toMatchObject({ received: "no room" });
  expect(await outcome({ code: "422", body: "in words" })).toMatchObject({ received: "in words" });
  expect(await outcome({ code: "409", body: JSON.stringify(detail) })).toMatchObject(detail);
  expect(await outcome({ code: "409", body: long })).toMatchObject({ received: "no room" });
  expect(await outcome({ code: "503", body: long })).toBe("retried");
  expect(await outcome({ code: "403", body: "{}" })).toMatch(/403 no room/);
  expect(await outcome({ code: "E_FULL", body: "{}" })).toMatch(/E_FULL no room/);
  expect(await outcome({ body: "{}" })).toMatch(/no room/);
});
