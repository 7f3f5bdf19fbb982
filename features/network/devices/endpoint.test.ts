// The endpoint in virtual time, with a hub that accepts every agent.
import { expect, test } from "vitest";
import { proofText } from "../../../base/api/protocol/frames.ts";
import { encodeHeartbeat } from "../../../base/api/protocol/heartbeat.ts";
import { seededRandom } from "../../../base/platform/clock.ts";
import { seedSigner } from "../../../base/trust/crypto/signatures.ts";
import { MemoryStore } from "../../named/stores/memory-store.ts";
import { JoinEndpoint } from "./endpoint.ts";
import { KeyRegistry } from "./key-registry.ts";

const settle = () => new Promise((resolve) => setImmediate(resolve));

function createNode({ store = new MemoryStore(), maxConnections = 100 } = {}) {
  const timers = new Set();
  const clock = { ms: 1e12, nowMs: () => clock.ms };
  const later = (delayMs, act) => {
    const timer = { dueMs: clock.ms + delayMs, act };
    timers.add(timer);
    return () => timers.delete(timer);
  };
  const [errors, sessions] = [[], []];
  const log = { warn() {}, error: (fields) => errors.push(fields) };
  const ignore = () => {};
  const hub = {
    kinds: new Map([["bulb", { name: "bulb", joinToken: "token" }]]),
    heartbeatMs: 5000,
    onStop: ignore,
    attach: async (_kind, _key, _capabilities, session) => ({
      index: sessions.push(session),
      capabilities: [],
      heartbeat: ignore,
      ready: ignore,
      acted: ignore,
      failed: ignore,
      detach: ignore,
      call: async () => 1,
    }),
  };
  const keys = new KeyRegistry(store, clock);
  const endpoint = new JoinEndpoint({
    hub,
    keys,
    isShared: true,
    maxConnections,
    clock,
    later,
    log,
  });

  /** Runs the timers that are due within `ms`. */
  async function advance(ms) {
    const endMs = clock.ms + ms;
    for (;;) {
      await settle();
      const [timer] = [...timers].sort((a, b) => a.dueMs - b.dueMs);
      if (timer === undefined || timer.dueMs > endMs) break;
      timers.delete(timer);
      clock.ms = Math.max(clock.ms, timer.dueMs);
      timer.act();
    }
    clock.ms = endMs;
  }

  /** A device whose frames take `delayMs(isUp)`. */
  function connect({ delayMs = () => 1, deviceMs = (ms) => ms } = {}) {
    const device = { frames: [], isReading: true, stamps: { pingId: 0, pingArrivedMs: 0 } };
    const onFrame = (frame) => {
      if (!device.isReading) return;
      device.frames.push(frame);
      if (frame.type !== "ping") return;
      device.stamps = { pingId: frame.id, pingArrivedMs: deviceMs(clock.ms) };
      device.heartbeat();
    };
    device.connection = endpoint.open({
      send: (text) => later(delayMs(), () => [JSON.parse(text)].flat().forEach(onFrame)),
      get receivedBytes() {
        return device.receivedBytes;
      },
      close: (_code, reason) => Object.assign(device, { reason }),
      bufferedBytes: 0,
      pause: ignore,
      resume: ignore,
    });
    device.send = (frame) => device.connection.receive(Buffer.from(JSON.stringify(frame)));
    device.heartbeat = () => {
      const record = { agent: 0, processingMs: 1, queueDepth: 0 };
      const bytes = encodeHeartbeat({ ...device.stamps, sentMs: deviceMs(clock.ms) }, [record]);
      later(delayMs(true), () => device.connection.receive(bytes));
    };
    device.find = (type) => device.frames.find((frame) => frame.type === type);
    device.join = async (key, agent = 0, features = {}) => {
      if (agent === 0) device.send({ type: "hello", version: 1, instance: key, ...features });
      while (!device.find("welcome")) await advance(10);
      const signer = seedSigner(Buffer.alloc(32, key));
      const signature = signer.sign(
        Buffer.from(proofText(device.find("welcome").challenge, "bulb", key)),
      );
      const hex = (bytes) => Buffer.from(bytes).toString("hex");
      const proof = { publicKey: hex(signer.publicKey), signature: hex(signature) };
      device.send({ type: "join", agent, kind: "bulb", key, joinToken: "token", ...proof });
      // The signature is checked in real time.
      while ((await keys.get(`bulb:${key}`)) === undefined) await settle();
      while (!device.frames.some((frame) => frame.type === "joined" && frame.agent === agent))
        await advance(10);
      return device;
    };
    return device;
  }
  return { endpoint, keys, clock, errors, sessions, advance, connect };
}

test("measures a slow, jittery link and a wrong clock at the join, and follows its drift", async () => {
  const { endpoint, clock, advance, connect } = createNode();
  const random = seededRandom(1);
  const deviceMs = (ms) => ms + 5000 + (ms - 1e12) * 100e-6;
  await connect({ delayMs: () => 70 + 10 * random.next(), deviceMs }).join("a");
  expect(clock.ms - 1e12).toBeLessThan(1500);
  for (const waitMs of [0, 300_000]) {
    await advance(waitMs);
    const [{ latencyMs, clock: reading }] = endpoint.online();
    expect(Math.abs(latencyMs - 75)).toBeLessThan(8);
    expect(Math.abs(reading.offsetMs - (deviceMs(clock.ms) - clock.ms))).toBeLessThan(3);
    if (waitMs > 0) expect(Math.abs(reading.driftPpm - 100)).toBeLessThan(25);
  }
});

test("heartbeats correct an estimate from a congested join, without further pings", async () => {
  const { endpoint, advance, connect } = createNode();
  Object.defineProperty(endpoint, "leastPingMs", { value: 30_000 });
  let queuedMs = 200;
  const device = await connect({ delayMs: (isUp) => (isUp ? queuedMs : 1) }).join("a");
  const errorMs = () => Math.abs([...endpoint.online()][0].clock.offsetMs);
  await advance(5000);
  expect(errorMs()).toBeGreaterThan(90);
  queuedMs = 1;
  device.heartbeat();
  await advance(10);
  expect(errorMs()).toBeLessThan(1);
});

test("closes connections that are silent, never join or never read, but not for a pause of the mesh", async () => {
  const { clock, advance, connect } = createNode();
  const [healthy, deaf, silent] = [
    await connect().join("a"),
    await connect().join("b"),
    await connect().join("c"),
  ];
  const idle = connect();
  idle.send({ type: "hello", version: 1, instance: "idle" });
  clock.ms += 600_000;
  await advance(2000);
  expect([healthy, deaf, silent, idle].filter(({ reason }) => reason)).toEqual([]);
  deaf.isReading = silent.isReading = false;
  for (let beat = 0; beat < 14; beat++) {
    deaf.heartbeat();
    await advance(5000);
  }
  const reasons = [healthy, deaf, silent, idle].map(({ reason }) => reason);
  expect(reasons).toEqual([undefined, "slow-reader", "timeout", "timeout"]);
});

test("a gateway gets one frame for an operation, unless its client cannot read that", async () => {
  for (const groups of [true, false]) {
    const { sessions, clock, advance, connect } = createNode();
    const gateway = connect();
    for (const [agent, key] of ["a", "b", "c"].entries())
      await gateway.join(key, agent, { groups });
    const atMs = clock.ms + 5000;
    for (const [id, selected] of Object.entries({ all: sessions, some: sessions.slice(1) })) {
      for (const session of selected) {
        session.deliver({ id, action: "flash", args: [], act: true, atMs, isShared: true });
        // Each worker sends its own share.
        await advance(1);
      }
      await advance(20);
    }
    const messages = gateway.frames.filter(({ type }) => type === "message");
    expect(messages.map(({ agent, agents }) => agents ?? agent).join(" ")).toBe(
      groups ? "0,1,2 1,2" : "0 1 2 1 2",
    );
  }
});

test("the bytes of a frame that arrives slowly keep its device online", async () => {
  const { endpoint, advance, connect } = createNode();
  const device = await connect().join("a");
  device.isReading = false;
  for (let second = 1; second < 90; second++) {
    device.receivedBytes = 1500 * second;
    await advance(1000);
  }
  expect([...endpoint.online()]).toHaveLength(1);
  await advance(35_000);
  expect(device.reason).toBe("timeout");
});

test("a large fleet has the same timeouts, to within 5 s", async () => {
  const { advance, connect } = createNode({ maxConnections: 20_000 });
  const [healthy, silent] = [await connect().join("a"), await connect().join("b")];
  const idle = Array.from({ length: 15_000 }, () => connect());
  silent.isReading = false;
  const reasonsAfter = async (seconds) => {
    for (let left = seconds; left > 0; left--) {
      healthy.heartbeat();
      await advance(1000);
    }
    return [healthy.reason, silent.reason, idle.filter(({ reason }) => reason).length];
  };
  expect(await reasonsAfter(25)).toEqual([undefined, undefined, 0]);
  expect(await reasonsAfter(11)).toEqual([undefined, "timeout", 0]);
  expect(await reasonsAfter(19)).toEqual([undefined, "timeout", 0]);
  expect(await reasonsAfter(11)).toEqual([undefined, "timeout", 15_000]);
});

test("a full endpoint refuses a connection, unless an old one has no agent", async () => {
  const { advance, connect } = createNode({ maxConnections: 2 });
  const [joined, idle] = [await connect().join("a"), connect()];
  expect(connect().reason).toBe("busy");
  await advance(5000);
  expect([connect().reason, idle.reason, joined.reason]).toEqual([undefined, "busy", undefined]);
});

test("a revocation on one node reaches a device on another, also after an outage of the store", async () => {
  const store = new MemoryStore();
  let isDown = false;
  const flaky = {
    swap: store.swap.bind(store),
    counts: store.counts.bind(store),
    load: (names) => (isDown ? Promise.reject(new Error("down")) : store.load(names)),
  };
  const [here, there] = [createNode({ store: flaky }), createNode({ store })];
  const [revoked, other] = [await here.connect().join("a"), await here.connect().join("b")];
  isDown = true;
  await there.keys.revoke("bulb:a");
  await here.advance(3000);
  isDown = false;
  await here.advance(3000);
  expect([revoked.reason, other.reason]).toEqual(["revoked", undefined]);
});

test("fuzz: no sequence of frames makes the endpoint fail or keep anything", async () => {
  const { endpoint, errors, advance, connect } = createNode();
  const random = seededRandom(Number(process.env.SEED ?? 1));
  const pick = (...values) => values[Math.floor(random.next() * values.length)];
  const bystander = await connect().join("bystander");
  const frame = () => ({
    type: pick("join", "join", "leave", "ready", "acted", "failed", "call", "rekey"),
    agent: pick(0, 0, 1, 2, 3, 65_535),
    id: pick("1", "2"),
    at: pick(0, -1e15, 1e300),
    kind: pick("bulb", "bulb", "#", ""),
    key: pick("bystander", "x", "\0", "é".repeat(400)),
    action: "a",
    error: { message: "m" },
    joinToken: pick("token", ""),
    ticket: pick("", "t"),
    publicKey: pick("00", "ab").repeat(32),
    signature: pick("00", "ff").repeat(64),
  });
  for (let round = 0; round < 150; round++) {
    const device = await connect().join(`d${round}`);
    for (let step = 0; step < 20; step++) {
      if (random.next() < 0.9) device.send(pick(frame(), [frame(), frame()]));
      else await advance(pick(1, 300));
    }
    device.connection.closed();
  }
  await advance(1000);
  expect([errors, bystander.reason]).toEqual([[], undefined]);
  expect(endpoint.status()).toMatchObject({ connections: 1, agents: 1 });
});
