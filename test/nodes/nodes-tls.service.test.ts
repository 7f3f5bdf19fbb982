// Nodes on a real nats-server that requires client certificates: deploy/nats.conf, with certificates from `certs`.
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createConnection, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Kvm } from "@nats-io/kv";
import { connect } from "@nats-io/transport-node";
import { afterAll, assert, beforeAll } from "vitest";
import { connectNats } from "../../base/platform/nats-transport.ts";
import { TierCertificates } from "../../base/trust/keys/tier-certificates.ts";
import type { Mesh } from "../../index.ts";
import { createMesh, startMesh, until } from "../support/mesh.ts";
import { Person } from "../support/person.ts";
import { testWith } from "../support/programs.ts";
import { startTlsServer, type TlsServer } from "../support/tls-server.ts";

const test = testWith("nats-server");

const root = mkdtempSync(join(tmpdir(), "mesh-nodes-tls-"));
let own: string;
let foreign: string;
let server: TlsServer;

async function certificates(name: string): Promise<string> {
  const store = new TierCertificates(join(root, name), {});
  await store.init([
    { name: "server", tier: "server", hosts: ["localhost", "127.0.0.1"], days: 30 },
    { name: "node-1", tier: "node", hosts: [], days: 30 },
  ]);
  return store.folder;
}

beforeAll(async () => {
  [own, foreign] = await Promise.all([certificates("own"), certificates("foreign")]);
  server = await startTlsServer(own, root);
});
afterAll(async () => {
  await server?.[Symbol.asyncDispose]();
  rmSync(root, { recursive: true, force: true });
});

function node(name: string, tls: { ca: string; cert?: string; key?: string }): Promise<Mesh> {
  return startMesh("conflict-reporting", {
    topology: { sectors: 2, clustersPerSector: 1, agentsPerCluster: 2 },
    workers: 1,
    dataDir: join(root, name),
    nodes: {
      join: `tls://localhost:${server.port}`,
      name,
      tls,
      secret: "what all nodes of these tests share",
    },
  });
}

test("a node with a certificate of the mesh joins; one without, or with a foreign one, does not", async () => {
  const pem = (folder: string): { cert: string; key: string } => {
    const file = join(folder, "node-1.pem");
    return { cert: file, key: file };
  };
  const ca = join(own, "ca.pem");
  const mesh = await node("a", { ca, ...pem(own) });
  assert.equal(mesh.status().state, "running");
  const refused = (name: string, tls: Parameters<typeof node>[1]): Promise<string> =>
    node(name, tls).then(
      async (joined) => {
        await joined.stop();
        return "it joined";
      },
      (error) => String(error.message),
    );
  // In parallel: when a server hangs up, its client sees no response and waits for the timeout.
  const [without, of, at] = await Promise.all([
    refused("b", { ca }),
    refused("c", { ca, ...pem(foreign) }),
    refused("d", { ca: join(foreign, "ca.pem"), ...pem(own) }),
  ]);
  for (const sentence of [without, of])
    assert.match(sentence, /^nodes\.join: tls:.*(timeout|certificate)/i);
  assert.match(at, /^nodes\.join: tls:.*(verify|self-signed)/);
  assert.equal(mesh.status().state, "running");
  await mesh.stop();
}, 60_000);

test("the command line joins with a certificate, and sends frames through JetStream if configured", async () => {
  const person = new Person({ cwd: root, createMesh, env: { MESH_JOIN_SECRET: "s".repeat(32) } });
  const [caFile, file] = [join(own, "ca.pem"), join(own, "node-1.pem")];
  const url = `tls://localhost:${server.port}`;
  const code = await person.run(
    ..."start --sectors 1 --clusters 1 --agents 3 --workers 1 --no-repl --run status".split(" "),
    ...["--data", join(root, "cli"), "--mesh-name", "cli", "--frames", "jetstream"],
    ...["--join", url, "--join-ca", caFile, "--join-cert", file, "--join-key", file],
  );
  assert.equal(code, 0, person.talk);
  const onlooker = await connect({ servers: url, tls: { caFile, certFile: file, keyFile: file } });
  const { streams } = await new Kvm(onlooker).js.jetstreamManager();
  const { config } = await streams.info("cli-frames").finally(() => onlooker.close());
  assert.equal(config.storage, "memory");
});

test("a connection reconnects with TLS, and sends nothing to a server without TLS", async () => {
  const seen = { isPlain: false, plainConnections: 0, text: "" };
  const sockets = [];
  const proxy = createServer((near) => {
    sockets.push(near.on("error", () => {}));
    if (!seen.isPlain) {
      const far = createConnection(server.port, "127.0.0.1").on("error", () => {});
      sockets.push(far);
      near.pipe(far).pipe(near);
      return;
    }
    near.write('INFO {"version":"2.11.0","proto":1}\r\n');
    near.on("data", (bytes) => (seen.text += bytes)).on("close", () => seen.plainConnections++);
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  const file = join(own, "node-1.pem");
  const access = { tls: { ca: join(own, "ca.pem"), cert: file, key: file } };
  const servers = [`tls://127.0.0.1:${proxy.address().port}`];
  const connection = await connectNats("nodes", "", servers, access, { reconnectTimeWait: 10 });
  try {
    seen.isPlain = true;
    for (const socket of sockets) socket.destroy();
    await until("it has tried twice", () => seen.plainConnections >= 2);
    seen.isPlain = false;
    await until("it is back", () =>
      connection.rtt().then(
        () => true,
        () => false,
      ),
    );
    assert.equal(seen.text, "");
  } finally {
    await connection.close();
    for (const socket of sockets) socket.destroy();
    proxy.close();
  }
}, 60_000);
