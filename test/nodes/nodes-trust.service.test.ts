// An intruder on the mesh's NATS server, which reads all traffic, publishes anything and writes to the mesh's buckets.
import { Kvm } from "@nats-io/kv";
import { connect, type NatsConnection } from "@nats-io/transport-node";
import { afterAll, assert, beforeAll, describe } from "vitest";
import { ephemeralConductor } from "../../base/trust/authority/session-issuer.ts";
import { verifyEvidence } from "../../base/trust/crypto/evidence.ts";
import { signWord } from "../../base/trust/crypto/signed-message.ts";
import type { Answer, Incident, MeshStatus } from "../../index.ts";
import { RevokedNodes } from "../proofs/revoked-nodes.ts";
import { until } from "../support/mesh.ts";
import { NodeProcess } from "../support/mesh-node.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

type Counted = Answer<{ readonly total: number }>;
interface Heard {
  readonly subject: string;
  readonly bytes: Uint8Array;
}

let server: NatsServer;
let stranger: NatsConnection;
let a: NodeProcess;
let b: NodeProcess;
const all = new Set<NodeProcess>();
const heard: Heard[] = [];
/** Agents on a and on b. */
let inA = "";
let inB = "";

function start(name: string, more: object = {}): NodeProcess {
  const node = new NodeProcess(name, server.url, more);
  all.add(node);
  return node;
}

beforeAll(async () => {
  server = await NatsServer.start();
  stranger = await connect({ servers: server.url });
  stranger.subscribe("mesh30k.>", {
    callback: (_error, { subject, data }) => {
      heard.push({ subject, bytes: new Uint8Array(data) });
    },
  });
  [a, b] = [start("a"), start("b")];
  await Promise.all([a.ready, b.ready]);
  for (let sector = 1; sector <= 4; sector++) {
    const address = `sector-${sector}/cluster-1/agent-1`;
    if ((await a.do("hostOf", address)) === "a") inA = address;
    else inB = address;
  }
}, 30_000);

afterAll(async () => {
  await Promise.all([...all].map((node) => node.kill()));
  await stranger?.close();
  await server?.stop();
});

async function total(node: NodeProcess, address: string): Promise<number> {
  const answer = await node.do<Counted>("ask", address, { add: 0 }, { timeoutMs: 8_000 });
  if (answer.state !== 1) throw new Error(`${address}: ${JSON.stringify(answer)}`);
  return answer.value.total;
}

async function refusals(node: NodeProcess): Promise<Record<string, number>> {
  const { trust } = await node.do<MeshStatus>("status");
  return { ...trust?.refused };
}

async function tellB(count: number): Promise<void> {
  await Promise.all(Array.from({ length: count }, () => a.do("ask", inA, { tell: inB, add: 1 })));
}

/** A captured message with one bit flipped. */
function bent({ subject, bytes }: Heard, place: number): Heard {
  const copy = new Uint8Array(bytes);
  copy[(place * 7_919) % copy.length] ^= 1 << (place & 7);
  return { subject, bytes: copy };
}

describe("two nodes and an intruder on their server", () => {
  test("share one root, and reject none of each other's messages", async () => {
    await tellB(100);
    await until("all arrived", async () => (await total(b, inB)) === 100);
    const [one, two] = await Promise.all([a, b].map((node) => node.do<MeshStatus>("status")));
    assert.equal(one.trust?.level, "nodes");
    assert.equal(one.trust?.root, two.trust?.root);
    for (const node of [a, b])
      assert.deepEqual([...new Set(Object.values(await refusals(node)))], [0]);
  });

  test("prove to an outsider what an agent on the other node sent", async () => {
    const evidence = b.do("evidence", inB);
    await a.do("ask", inA, { tell: inB, add: 0 });
    const { trust } = await a.do<MeshStatus>("status");
    const check = { root: trust?.root };
    const proven = verifyEvidence(await evidence, check);
    const [, sector] = /^sector-(\d+)/.exec(inA) as unknown as string[];
    // A sector has two clusters of five, and room for a third.
    assert.include(proven, { kind: "tell", sender: (Number(sector) - 1) * 15 });
  });

  test("reject replayed, altered, forged and redirected messages, and keep running", async () => {
    const words = heard.slice();
    assert.isAbove(words.length, 10);
    const before = await refusals(b);
    const root = ephemeralConductor(Date.now());
    const key = { signer: root.signer, certificates: [root.chain[1]] };
    const honest = tellB(200);
    for (const [place, word] of words.entries()) {
      stranger.publish(word.subject, word.bytes);
      const { subject, bytes } = bent(word, place);
      stranger.publish(subject, bytes);
      stranger.publish("mesh30k.mesh.link.x.b", word.bytes);
      const forged = { about: word.subject, number: place + 1, bytes: word.bytes };
      stranger.publish(word.subject, signWord(key, root.meshId, forged));
    }
    await Promise.all([honest, stranger.flush()]);
    await until("all arrived", async () => (await total(b, inB)) === 300);
    const after = await refusals(b);
    for (const reason of ["replay", "signature", "certificate"])
      assert.isAbove(after[reason], before[reason], reason);
    const { lost, messages } = await a.do<MeshStatus>("status");
    assert.deepEqual([lost, messages.deadLettered], [0, 0]);
    const incidents = await b.do<Incident[]>("incidents");
    const told = incidents.filter(({ subject }) => subject === "nodes").map(({ error }) => error);
    assert.isTrue(told.some((error) => /sent: replay, (link|rows)\./.test(error)));
    // One report per reason, however many messages there were.
    assert.isBelow(told.length, 8);
  });

  test("keep their sectors when the intruder writes to the lease bucket", async () => {
    const bucket = await new Kvm(stranger).open("mesh");
    const holders = async (): Promise<unknown[]> =>
      Promise.all([a, b].flatMap((node) => [node.do("hostOf", inA), node.do("hostOf", inB)]));
    const [sectorA] = inA.split("/");
    const mine = { node: "x", incarnation: "x1", epoch: 99 };
    const name = sectorA.replace("-", ".");
    const old = (await bucket.get(name))?.value as Uint8Array;
    await bucket.put("node.x", JSON.stringify({ incarnation: "x1", beat: 1, state: "alive" }));
    await bucket.put(name, JSON.stringify(mine));
    await bucket.put("node.b", JSON.stringify({ incarnation: "b", beat: 1, state: "dead" }));
    await until("a says again what it holds", async () => {
      const said = (await bucket.get(name))?.json<{ node: string; seal?: string }>();
      return said?.node === "a" && said.seal !== undefined;
    });
    await bucket.put(name, old);
    await bucket.delete(name);
    await until("and again", async () => (await bucket.get(name))?.operation === "PUT");
    assert.deepEqual(await holders(), ["a", "b", "a", "b"]);
    const { nodes } = await b.do<MeshStatus>("status");
    assert.deepEqual(
      nodes?.nodes.map(({ name, sectors }) => [name, sectors]),
      [
        ["a", 2],
        ["b", 2],
      ],
    );
    assert.equal(await total(a, inB), 300);
  });
});

test("agents on one node accept each other's messages across threads, also in sectors that it acquired later", async () => {
  const nodes = { join: server.url, name: "alone", mesh: "alone", expected: 1, leaseMs: 1_200 };
  const node = start("alone", { nodes });
  await node.ready;
  const [first, last] = ["sector-1/cluster-1/agent-1", "sector-4/cluster-1/agent-1"];
  await node.do("ask", first, { tell: last, add: 1 });
  const refused = async (): Promise<number> => (await refusals(node))["not-delegated"];
  const arrived = async (): Promise<boolean> => (await total(node, last)) === 1;
  await until(
    "the message, or its refusal",
    async () => (await arrived()) || (await refused()) > 0,
  );
  assert.deepEqual([await refused(), await arrived()], [0, true]);
  await node.kill();
});

test("an agent revoked on one node is rejected on all others until it has new keys", async () => {
  await using nodes = await RevokedNodes.open(server.url);
  // Resolves when the other node refuses the agent. The proof of revocation measures how long that takes.
  await nodes.revoke();
  const before = await nodes.heard();
  const refused = await nodes.refused();
  await nodes.there.do("speak", nodes.speaker, nodes.hearer);
  await until("a hundred more are refused", async () => (await nodes.refused()) > refused + 100);
  await nodes.there.do("hush");
  assert.deepEqual(await nodes.heard(), before);
  await nodes.renew();
}, 60_000);

describe("joining", () => {
  const refused = (node: NodeProcess): Promise<string> =>
    node.ready.then(
      () => "ready",
      (error: Error) => error.message,
    );

  test("with a different secret or without trust is rejected, and the error says what to do", async () => {
    const nodes = { join: server.url, name: "c", leaseMs: 1_200 };
    const other = start("c", { nodes: { ...nodes, secret: "what nodes of other meshes share" } });
    const silent = start("d", { nodes: { ...nodes, name: "d" }, trust: "off" });
    for (const sentence of await Promise.all([other, silent].map(refused)))
      assert.match(sentence, /cannot authenticate each other: .*the same join secret/);
    assert.equal(await total(a, inB), 300);
  });
});
