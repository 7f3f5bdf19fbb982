import { randomBytes } from "node:crypto";
import * as fc from "fast-check";
import { assert, beforeEach, describe, expect, test } from "vitest";
import { NodeTrust } from "../../../../base/trust/authority/node-trust.ts";
import { RevokedRows } from "../../../../base/trust/authority/revoked-rows.ts";
import {
  ephemeralConductor,
  type PassingRoot,
  passingRoot,
  SessionIssuer,
} from "../../../../base/trust/authority/session-issuer.ts";
import { readWord, signWord } from "../../../../base/trust/crypto/signed-message.ts";
import { TrustMemory } from "../../../../base/trust/lanes/trust-plan.ts";
import type { BucketWrite, LeaseWritten } from "../leases/lease-records.ts";
import type { LogEntry, NodeBus, RecordListener } from "./node-bus.ts";
import { entryDigest, signedBus } from "./signed-bus.ts";

const START_MS = 1_800_000_000_000;
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

/** A server that serves every client without authentication. */
class Server {
  readonly listeners: ((subject: string, bytes: Uint8Array) => void)[] = [];
  readonly watchers: RecordListener[] = [];
  readonly records = new Map<string, { value: BucketWrite["value"]; revision: number }>();
  readonly kept = new Map<string, Uint8Array>();
  log: LogEntry[] = [];
  readonly said: { readonly subject: string; readonly bytes: Uint8Array }[] = [];
  #revision = 0;

  send(subject: string, bytes: Uint8Array): void {
    this.said.push({ subject, bytes });
    for (const listener of this.listeners) listener(subject, bytes.slice());
  }

  write({ key, value, revision }: BucketWrite): LeaseWritten {
    if ((this.records.get(key)?.revision ?? 0) !== revision) return { ok: false, why: "conflict" };
    this.records.set(key, { value, revision: ++this.#revision });
    for (const watcher of this.watchers) watcher.onEntry(key, value, this.#revision);
    return { ok: true, revision: this.#revision };
  }

  append(bytes: Uint8Array, after?: number): LeaseWritten {
    if (after !== undefined && (this.log.at(-1)?.number ?? 0) !== after)
      return { ok: false, why: "conflict" };
    this.log.push({ number: ++this.#revision, writtenMs: 0, bytes });
    return { ok: true, revision: this.#revision };
  }

  connect(): NodeBus {
    return {
      connected: true,
      maxBytes: 1024 * 1024,
      publish: (subject, bytes) => this.send(subject, bytes),
      subscribe: (subject, listener) =>
        this.listeners.push((at, bytes) => {
          if (at.startsWith(subject)) listener(bytes, at);
        }),
      write: async (write) => this.write(write),
      watch: async (listener) => {
        this.watchers.push(listener);
        for (const [key, { value, revision }] of this.records)
          listener.onEntry(key, value, revision);
      },
      keep: async (name, bytes) => this.kept.set(name, bytes).has(name),
      kept: async (name) => this.kept.get(name),
      append: async (_log, bytes, after) => this.append(bytes, after),
      last: async () => this.log.at(-1),
      entries: async (_log, from = 1) => this.log.filter(({ number }) => number >= from),
      forget: async (_log, before) => {
        this.log = this.log.filter(({ number }) => number >= before);
      },
      close: async () => {},
    };
  }
}

let server: Server;
let root: PassingRoot;
beforeEach(() => {
  server = new Server();
  root = passingRoot();
});

/** A node that records the messages it accepts and rejects. */
class Node {
  readonly heard: string[] = [];
  readonly refused: string[] = [];
  readonly records: unknown[] = [];
  readonly foreign: string[] = [];
  readonly sessionIssuer: SessionIssuer;
  readonly trust: NodeTrust;
  readonly bus: ReturnType<typeof signedBus>;
  nowMs = START_MS;

  constructor(of: PassingRoot = root, aheadMs = 0) {
    this.nowMs += aheadMs;
    const memory = new TrustMemory(new SharedArrayBuffer(TrustMemory.bytes(1, 1)), 1, 1);
    const conductor = ephemeralConductor(this.nowMs, of);
    this.sessionIssuer = new SessionIssuer(memory, conductor);
    const [certificate] = conductor.chain;
    const plan = { level: "all", meshId: of.meshId, root: certificate } as const;
    const shared = { memory: new SharedArrayBuffer(0), tap: new SharedArrayBuffer(0) };
    this.trust = new NodeTrust(
      { ...plan, ...shared },
      memory,
      () => this.sessionIssuer.conductor,
      new RevokedRows(memory, 1, 1),
    );
    this.bus = signedBus({
      bus: server.connect(),
      trust: this.trust,
      clock: { nowMs: () => this.nowMs },
      previousDigestIn: ({ bytes }) => bytes.subarray(1),
      onRefused: (refusal, about) => this.refused.push(`${refusal}: ${about}`),
    });
    this.bus.subscribe("link", (bytes) => this.heard.push(Buffer.from(bytes).toString()));
  }

  async watch(): Promise<this> {
    await this.bus.watch({
      onEntry: (key, value, revision) => this.records.push([key, value, revision]),
      onForeign: (key) => this.foreign.push(key),
      onServerDataLoss: () => {},
      onConnection: () => {},
    });
    return this;
  }

  send(text: string, subject = "link.a.b"): void {
    this.bus.publish(subject, Buffer.from(text));
  }
}

describe("messages between nodes", () => {
  test("are accepted only by nodes with the same root key", () => {
    const [a, b, untrustedNode] = [new Node(), new Node(root, 60_000), new Node(passingRoot())];
    a.send("one");
    a.send("");
    b.send("back");
    untrustedNode.send("let me in");
    assert.deepEqual(b.heard, ["one", "", "back"]);
    assert.deepEqual(a.heard, b.heard);
    assert.deepEqual(untrustedNode.heard, ["let me in"]);
    assert.deepEqual(b.refused, ["certificate: link.a.b"]);
  });

  test("are accepted even after many messages on another subject have overtaken them", () => {
    const a = new Node();
    a.send("through a stream", "link.a.b.stream");
    const [late] = server.said;
    const b = new Node();
    for (let i = 0; i < 1_100; i++) a.send("at once");
    for (let i = 0; i < 2; i++) server.send(late.subject, late.bytes);
    assert.deepEqual(b.heard.slice(1_100), ["through a stream"]);
    assert.deepEqual(b.refused, ["replay: link.a.b.stream"]);
  });

  test("are accepted once, on their own subject only, and never with a flipped bit", () => {
    const [a, b] = [new Node(), new Node()];
    a.send("pay 1");
    const [{ bytes }] = server.said;
    server.send("link.a.b", bytes);
    server.send("link.a.c", bytes);
    assert.deepEqual(b.refused.splice(0), ["replay: link.a.b", "signature: link.a.c"]);
    // This node has not seen the message yet, but rejects it because it was signed for another subject.
    const late = new Node();
    server.send("link.a.c", bytes);
    assert.deepEqual(late.refused, ["signature: link.a.c"]);
    // The node knows the key by now, and has not seen this message.
    a.send("pay 2");
    for (let at = 0; at < bytes.length; at++) {
      const bent = new Uint8Array(bytes);
      bent[at] ^= 1 << (at & 7);
      late.nowMs += 10;
      server.send("link.a.b", bent);
    }
    assert.lengthOf(late.refused, bytes.length + 1);
    assert.notInclude(late.refused, "throttled: link.a.b");
    assert.deepEqual([b.heard, late.heard], [["pay 1", "pay 2"], ["pay 2"]]);
  });

  test("with arbitrary content are rejected without harm", async () => {
    const b = new Node();
    const a = new Node();
    a.send("true");
    const [{ bytes }] = server.said;
    const seed = randomBytes(4).readUInt32LE();
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 700 }), fc.nat(600), (noise, at) => {
        server.send("link.x", noise);
        const spliced = Buffer.concat([bytes.subarray(0, at), noise]);
        server.send("link.x", spliced);
      }),
      { numRuns: 500, seed },
    );
    assert.deepEqual(b.heard, ["true"]);
    assert.lengthOf(b.refused, 1_000);
  });

  test("require a node session: worker, conductor and expired keys are rejected", () => {
    const [a, b] = [new Node(), new Node()];
    const word = { about: "link.a.b", number: 7, bytes: Buffer.from("as conductor") };
    server.send("link.a.b", signWord(a.trust.lastingKey(), root.meshId, word));
    a.send("in time");
    b.nowMs += HOUR_MS;
    const [, { bytes }] = server.said;
    server.send("link.a.b", bytes);
    assert.deepEqual(b.refused, ["certificate: link.a.b", "expired: link.a.b"]);
    // Both nodes renew their sessions automatically.
    a.nowMs += HOUR_MS;
    a.send("an hour later");
    assert.deepEqual(b.heard, ["in time", "an hour later"]);
    const certificates = server.said.map(({ bytes }) => readWord(bytes, "")?.certificates.at(-1));
    assert.notDeepEqual(certificates.at(-1), certificates[1]);
  });
});

test("during a flood of unknown keys few are verified, and a legitimate node's messages still arrive", () => {
  const [b, untrustedNode, late] = [new Node(), new Node(passingRoot()), new Node()];
  untrustedNode.send("let me in");
  const [{ bytes }] = server.said;
  let said = 0;
  for (; !b.heard.includes("me too") && said < 5_000; said++) {
    b.nowMs += 0.1;
    if (said > 1_000 && said % 7 === 0) late.send("me too");
    server.send("link.a.b", bytes);
  }
  assert.isBelow(said, 5_000);
  const verified = b.refused.filter((text) => text.startsWith("certificate")).length;
  assert.isAtMost(verified, 32 + said / 100 + 1);
});

describe("node records", () => {
  const leaseId = (epoch: number): BucketWrite["value"] => ({ node: "a", incarnation: "i", epoch });

  test("are trusted only if a node of the mesh wrote them; any other record is foreign", async () => {
    const [a, b] = [await new Node().watch(), await new Node().watch()];
    const first = await a.bus.write({ key: "sector.1", value: leaseId(1), revision: 0 });
    assert.deepEqual(first, { ok: true, revision: 1 });
    assert.deepEqual(b.records, [["sector.1", leaseId(1), 1]]);
    const { value: old } = server.records.get("sector.1") ?? {};
    assert.isDefined(old);
    await b.bus.write({ key: "sector.1", value: leaseId(2), revision: 1 });
    const signed = server.records.get("sector.1")?.value;
    const attempts: [string, object][] = [
      ["sector.1", { ...signed, epoch: 9 }],
      ["sector.1", leaseId(9)],
      ["sector.1", { ...leaseId(9), seal: 7 }],
      ["sector.2", signed ?? {}],
      // A record that was once valid is replayed.
      ["sector.1", old ?? {}],
    ];
    for (const [key, value] of attempts) {
      const revision = server.records.get(key)?.revision ?? 0;
      server.write({ key, value: value as BucketWrite["value"], revision });
    }
    assert.lengthOf(b.records, 2);
    assert.deepEqual(b.foreign, ["sector.1", "sector.1", "sector.1", "sector.2", "sector.1"]);
    assert.deepEqual(
      b.refused.map((text) => text.split(":")[0]),
      ["signature", "form", "form", "signature", "replay"],
    );
    // The owner overwrites it with its own record.
    const revision = server.records.get("sector.1")?.revision ?? 0;
    await a.bus.write({ key: "sector.1", value: leaseId(3), revision });
    assert.deepEqual(b.records.at(-1), ["sector.1", leaseId(3), revision + 1]);
  });

  test("are rewritten when their signing key is rotated, so nodes that join later trust them", async () => {
    const a = await new Node().watch();
    await a.bus.write({ key: "sector.1", value: leaseId(1), revision: 0 });
    a.nowMs += 20 * DAY_MS;
    a.sessionIssuer.conductor = ephemeralConductor(a.nowMs, root);
    await a.bus.write({ key: "node.a", value: leaseId(1), revision: 0 });
    assert.deepEqual(a.foreign, ["sector.1"]);
    await a.bus.write({ key: "sector.1", value: leaseId(1), revision: 1 });
    const late = new Node(root, 40 * DAY_MS);
    await late.watch();
    assert.lengthOf(late.records, 2);
  });
});

test("data stored for other nodes is accepted only unmodified and under its original name", async () => {
  const [a, b] = [new Node(), new Node()];
  await a.bus.keep("1.0", Buffer.from("states"));
  assert.equal(String(Buffer.from((await b.bus.kept("1.0")) ?? [])), "states");
  const bytes = server.kept.get("1.0") as Uint8Array;
  server.kept.set("1.1", bytes);
  assert.isUndefined(await b.bus.kept("1.1"));
  bytes[bytes.length - 1] ^= 1;
  assert.isUndefined(await b.bus.kept("1.0"));
  assert.isUndefined(await b.bus.kept("1.2"));
  assert.deepEqual(b.refused, ["signature: kept 1.1", "signature: kept 1.0"]);
});

test("a log yields the entries that nodes wrote, in position, whatever outsiders add", async () => {
  const [a, b] = [new Node(), new Node()];
  const textOf = (entry?: LogEntry): string => Buffer.from(entry?.bytes ?? []).toString();
  const textsAt = async (node: Node): Promise<string[]> =>
    (await node.bus.entries("j")).map(textOf);
  server.append(Buffer.from("junk"));
  assert.isUndefined(await a.bus.last("j"));
  const append = async (text: string): Promise<LeaseWritten> =>
    a.bus.append("j", Buffer.from(text), (await a.bus.last("j"))?.number ?? 0);
  for (const text of ["one", "two"]) assert.isTrue((await append(text)).ok);
  const [one, two] = server.log;
  for (const { bytes } of [one, two, { bytes: Buffer.from("junk") }]) server.append(bytes);
  assert.equal(textOf(await b.bus.last("j")), "two");
  assert.isTrue((await append("three")).ok);
  await b.bus.append("j", Buffer.from("end"), undefined);
  assert.deepEqual(await textsAt(b), ["one", "two", "three", "end"]);
  // Entries that are no longer needed are trimmed from the start.
  await a.bus.forget("j", two.number);
  assert.deepEqual(await textsAt(b), ["two", "three", "end"]);
});

describe("a log whose entries have the digests of their predecessors", () => {
  const [NUMBER, SIGNATURE, CONTENT] = [15, 20, -33];
  async function write(length: number): Promise<Node> {
    const node = new Node();
    let digest = Buffer.alloc(32);
    for (let number = 0; number < length; number++) {
      const bytes = Buffer.concat([Uint8Array.of(number), digest]);
      await node.bus.append("j", bytes, number);
      digest = entryDigest({ number, bytes });
    }
    return node;
  }

  test.each([
    ["needs only its last signature", [0, 1, 2], SIGNATURE, [0, 1, 2, 3]],
    ["takes no digest from a forged entry", [2, 3], SIGNATURE, [0, 1]],
    ["omits an entry with other content", [1], CONTENT, [0, 2, 3]],
    ["omits an entry with another position", [0], NUMBER, [1, 2, 3]],
  ])("%s", async (_, damaged, offset, expected) => {
    const node = await write(4);
    for (const index of damaged) server.log[index].bytes.subarray(offset)[0] ^= 1;
    expect((await node.bus.entries("j")).map(({ bytes }) => bytes[0])).toEqual(expected);
  });

  test("lets other work run while it is read", async () => {
    const node = await write(600);
    const order = [];
    setImmediate(() => order.push("other"));
    order.push((await node.bus.entries("j")).length);
    expect(order).toEqual(["other", 600]);
  });
});

test("stored states that cannot be verified during a flood of forgeries do not count as missing", async () => {
  const [writer, reader, forger] = [new Node(), new Node(), new Node(passingRoot())];
  await writer.bus.keep("1", Uint8Array.of(7));
  await writer.bus.append("log", Uint8Array.of(8), 0);
  for (let i = 0; i < 40; i++) forger.send("forged");
  await expect(reader.bus.kept("1")).rejects.toThrow("cannot be checked now");
  await expect(reader.bus.entries("log")).rejects.toThrow("cannot be checked now");
  reader.nowMs += 1000;
  assert.deepEqual([...(await reader.bus.kept("1"))], [7]);
  assert.lengthOf(await reader.bus.entries("log"), 1);
});
