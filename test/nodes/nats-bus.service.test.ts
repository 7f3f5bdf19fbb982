import { afterAll, beforeAll, expect, onTestFinished } from "vitest";
import { openJetStream } from "../../features/network/nodes/jetstream/jetstream-store.ts";
import { openBus } from "../../features/network/nodes/open-bus.ts";
import { openMessaging } from "../../features/network/nodes/transport/nats-messaging.ts";
import type { NodeBus } from "../../features/network/nodes/transport/node-bus.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

const log = { debug() {}, info() {}, warn() {}, error() {} };

let server: NatsServer;
let bus: NodeBus;
beforeAll(async () => {
  server = await NatsServer.start();
  bus = await openBus({ join: server.url }, "mesh", log);
}, 30_000);
afterAll(async () => {
  await bus?.close();
  await server?.stop();
});

test("a log is trimmed before a given entry, even one before the server's first entry", async () => {
  const texts = async (): Promise<string[]> =>
    (await bus.entries("short")).map(({ bytes }) => Buffer.from(bytes).toString());
  for (const [text, number] of [
    ["one", 1],
    ["two", 2],
  ] as const) {
    const written = await bus.append("short", Buffer.from(text), undefined);
    expect(written).toEqual({ ok: true, revision: number });
    await bus.forget("short", number);
    expect(await texts()).toEqual([text]);
  }
}, 30_000);

test("a malformed message is ignored, and the next one is received", async () => {
  const heard: string[] = [];
  const other = await openBus({ join: server.url }, "mesh", log);
  try {
    other.subscribe("said", (bytes) => heard.push(JSON.parse(Buffer.from(bytes).toString())));
    // The server has registered the subscription before it appends the next entry.
    await other.append("heard", Buffer.from("."), undefined);
    for (const text of ["{", '"sense"']) bus.publish("said", Buffer.from(text));
    await expect.poll(() => heard, { timeout: 20_000 }).toEqual(["sense"]);
  } finally {
    await other.close();
  }
});

test("a read does not hang when the end of the log is lost meanwhile", async () => {
  const options = { join: server.url };
  const nats = await openMessaging(options, "mesh", log);
  onTestFinished(() => nats.close());
  const store = await openJetStream(nats, options, "mesh", log);
  for (const text of ["one", "two"]) await store.append("log", Buffer.from(text), undefined);
  const entries = await store.entries("log");
  expect(entries.map(({ bytes }) => Buffer.from(bytes).toString())).toEqual(["one", "two"]);
  const last = await store.last("log");
  store.last = async () => last && { ...last, number: last.number + 1 };
  await expect(store.entries("log")).rejects.toThrow(/lost its last entries/);
}, 30_000);
