// The client against a scripted mesh, in virtual time.
import { createPublicKey, verify } from "node:crypto";
import { setImmediate as nextTask } from "node:timers/promises";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { proofText } from "../../base/api/protocol/frames.ts";
import { createGateway, joinMesh } from "./node.ts";

const WELCOME = { version: 1, heartbeatMs: 5_000, silenceMs: 15_000, maxFrameBytes: 2_000 };
const clock = { nowMs: () => Date.now() };

beforeEach(() => vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"], now: 0 }));
afterEach(() => vi.useRealTimers());

function isProven({ publicKey, signature }, text) {
  const x = Buffer.from(publicKey, "hex").toString("base64url");
  const key = createPublicKey({ key: { kty: "OKP", crv: "Ed25519", x }, format: "jwk" });
  return verify(null, Buffer.from(text), key, Buffer.from(signature, "hex"));
}

/** A transport that welcomes each connection, and records what the client sends. */
class ScriptedMesh {
  name = "script";
  frames = [];
  texts = [];
  heartbeats = [];
  connectsMs = [];
  isDown = false;
  answerJoin = ({ agent }) => ({
    type: "joined",
    agent,
    capabilities: [],
    ticket: "t",
    resumed: true,
  });

  connect(events) {
    this.connectsMs.push(Date.now());
    this.events = events;
    queueMicrotask(() => (this.isDown ? events.close("refused") : events.open()));
    return {
      send: (data) => this.#receive(data),
      close: () => queueMicrotask(() => events.close("closed")),
    };
  }

  get challenge() {
    return `challenge-${this.connectsMs.length}`;
  }

  #receive(data) {
    if (typeof data !== "string") return this.heartbeats.push(Buffer.from(data));
    this.texts.push(data);
    for (const frame of [JSON.parse(data)].flat()) {
      this.frames.push(frame);
      if (frame.type === "hello")
        this.send({ type: "welcome", ...WELCOME, challenge: this.challenge });
      if (frame.type === "join") this.send(this.answerJoin(frame));
    }
  }

  async send(frame) {
    const { events } = this;
    queueMicrotask(() => events.frame(JSON.stringify(frame)));
    await nextTask();
  }

  message(id, fields = {}) {
    return this.send({ type: "message", agent: 0, id, payload: id, ...fields });
  }

  sent(...types) {
    return this.frames.filter(({ type }) => types.includes(type));
  }
}

/** Waits in real time, which signatures take. */
async function until(isDone) {
  while (!isDone()) await nextTask();
}

const pass = (ms) => vi.advanceTimersByTimeAsync(ms);

async function joined(options = {}, mesh = new ScriptedMesh()) {
  const keyStore = new Map();
  const link = await joinMesh({
    transport: mesh,
    clock,
    kind: "lamp",
    key: "porch",
    keyStore,
    ...options,
  });
  onTestFinished(() => link.close());
  return { mesh, link, keyStore };
}

describe("messages", () => {
  test("act runs at T and not before, and reports when it began", async () => {
    const acts = [];
    const { mesh } = await joined({
      receive: (message) => `${message} is ready`,
      act: (_, { prepared, atMs }) => acts.push([prepared, atMs, Date.now()]),
    });
    await mesh.message("a", { act: true, at: 4_000 });
    await pass(3_999);
    expect(mesh.sent("ready", "acted")).toMatchObject([{ id: "a", value: "a is ready" }]);
    await pass(25);
    expect(acts).toEqual([["a is ready", 4_000, 4_000]]);
    expect(mesh.sent("acted")).toEqual([{ type: "acted", agent: 0, id: "a", at: 4_000, value: 1 }]);
  });

  test("every act of a gateway runs before the first result is encoded", async () => {
    const mesh = new ScriptedMesh();
    const gateway = createGateway({ transport: mesh, clock, keyStore: new Map() });
    onTestFinished(() => gateway.close());
    let acts = 0;
    const act = () => (++acts === 1 ? 1n : mesh.sent("acted", "failed").length);
    for (const key of ["a", "b", "c"]) await gateway.join({ kind: "lamp", key, act });
    for (const agent of [0, 1, 2]) await mesh.message("m", { agent, act: true, at: 100 + agent });
    await pass(200);
    expect(mesh.sent("acted", "failed")).toMatchObject([
      { agent: 0, error: { code: "MESH_UNSUPPORTED_VALUE" } },
      { agent: 1, value: 0 },
      { agent: 2, value: 0 },
    ]);
  });

  test("a waiting report has the result as it was returned, and leaves before the link closes", async () => {
    const state = { isOn: true };
    const { mesh, link } = await joined({ act: () => state });
    await mesh.message("a", { act: true, at: 100 });
    await pass(100);
    state.isOn = false;
    await link.close();
    expect(mesh.sent("acted", "leave")).toMatchObject([
      { value: { isOn: true } },
      { type: "leave" },
    ]);
    expect(vi.getTimerCount()).toBe(0);
  });

  test("a repeated id repeats its answers, runs nothing again, and moves a waiting act", async () => {
    const [receive, act] = [vi.fn(), vi.fn()];
    const { mesh } = await joined({ receive, act });
    await mesh.message("a", { act: true, at: 100 });
    await mesh.message("a", { act: true, at: 200 });
    await pass(300);
    await mesh.message("a", { act: true, at: 400 });
    await pass(300);
    expect([receive.mock.calls.length, act.mock.calls.length]).toEqual([1, 1]);
    const answers = mesh.sent("ready", "acted").map(({ type, at }) => at ?? type);
    expect(answers).toEqual(["ready", "ready", 200, "ready", 200]);
  });

  test("a waiting act runs while offline, and is reported after the rejoin", async () => {
    const act = vi.fn();
    const { mesh, link } = await joined({ act });
    await mesh.message("a", { act: true, at: 1_000 });
    mesh.isDown = true;
    mesh.events.close("lost");
    await pass(1_100);
    expect([link.status, act.mock.calls.length]).toEqual(["offline", 1]);
    mesh.isDown = false;
    await pass(10_000);
    await mesh.message("a", { act: true, at: 1_000 });
    expect(mesh.sent("acted")).toMatchObject([{ at: 1_000 }]);
    expect(act).toHaveBeenCalledOnce();
  });

  test("a cancelled, expired or abandoned message is not acted on", async () => {
    const act = vi.fn();
    const signals = [];
    const slow = () => new Promise((resolve) => setTimeout(resolve, 50));
    const receive = (_, { signal }) => signals.push(signal) && slow();
    const { mesh, link } = await joined({ receive, act });
    for (const id of ["preparing", "waiting"]) await mesh.message(id, { act: true, at: 100 });
    await mesh.message("expired", { act: true, at: 10, until: 20 });
    await mesh.message("abandoned", { act: true, at: 500 });
    await mesh.send({ type: "cancel", agent: 0, id: "preparing" });
    await pass(60);
    await mesh.send({ type: "cancel", agent: 0, id: "waiting" });
    await pass(200);
    await link.close();
    expect(vi.getTimerCount()).toBe(0);
    expect(act).not.toHaveBeenCalled();
    expect(signals.map(({ aborted }) => aborted)).toEqual([true, true, false, true]);
    expect(mesh.sent("failed")).toMatchObject([{ id: "expired", error: { code: "MESH_EXPIRED" } }]);
  });

  test("a timed message that is cancelled before its act can be replaced, and then acts once", async () => {
    const act = vi.fn();
    const { mesh } = await joined({ actions: { dose: { prepare: (_, litres) => litres, act } } });
    const dose = (litres, at) =>
      mesh.message("1", { action: "dose", args: [litres], act: true, at });
    for (const [litres, at] of [
      [500, 100],
      [5, 100],
      [1, 300],
    ]) {
      await mesh.send({ type: "cancel", agent: 0, id: "1" });
      await dose(litres, at);
      await pass(litres === 500 ? 10 : 200);
    }
    expect(act.mock.calls.map(([, litres]) => litres)).toEqual([5]);
  });

  test("actions take calls and lists, and a prepared value stays on the device", async () => {
    const actions = {
      flash: (ctx, color = "white") => `${ctx.key} ${color}`,
      fade: { prepare: (_, color) => new Set([color]), act: (_, colors) => [...colors] },
    };
    const { mesh } = await joined({ actions });
    await mesh.message("1", { action: "flash", args: ["red"] });
    await mesh.message("2", { payload: "flash" });
    await mesh.message("3", { payload: ["fade", "blue"] });
    await mesh.message("4", { action: "fade", args: ["gold"], act: true });
    await mesh.message("5", { action: "toString" });
    await pass(1);
    expect(
      mesh.sent("ready", "acted", "failed").map(({ value, error }) => error?.message ?? value),
    ).toEqual([
      "porch red",
      "porch white",
      ["blue"],
      undefined,
      ["gold"],
      'action: expected one of lamp (flash, fade), got "toString"',
    ]);
  });

  test("a cascade without a message needs no handler", async () => {
    const { mesh } = await joined({ actions: { flash() {} } });
    await mesh.message("sync", { payload: null, act: true, at: 50 });
    await pass(100);
    expect(mesh.sent("acted", "failed")).toMatchObject([{ type: "acted", at: 50 }]);
  });

  test("an error, or a result that cannot be sent, fails only its message", async () => {
    const results = {
      large: "é".repeat(1_000),
      map: new Map(),
      bigint: 1n,
      deep: JSON.parse("[".repeat(63) + "]".repeat(63)),
      fine: 1,
    };
    const failure = Object.assign(new RangeError("x".repeat(9_000)), { code: "TOO_HOT" });
    const { mesh } = await joined({ receive: (name) => results[name] ?? Promise.reject(failure) });
    for (const id of ["throws", ...Object.keys(results)]) await mesh.message(id);
    expect(mesh.sent("failed", "ready").map(({ value, error }) => error?.code ?? value)).toEqual([
      "TOO_HOT",
      "MESH_PAYLOAD_TOO_LARGE",
      "MESH_UNSUPPORTED_VALUE",
      "MESH_UNSUPPORTED_VALUE",
      "MESH_UNSUPPORTED_VALUE",
      1,
    ]);
  });
});

describe("the connection", () => {
  test("heartbeats carry the last ping and the profile", async () => {
    const receive = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
    const { mesh } = await joined({ receive, queueDepth: () => 2 });
    await mesh.message("quick", { payload: 40 });
    await mesh.message("slow", { payload: 60_000 });
    await pass(100);
    await mesh.send({ type: "ping", id: 7 });
    await pass(5_000);
    const frame = mesh.heartbeats.at(-1);
    expect([frame.readUInt32LE(4), frame.readDoubleLE(8)]).toEqual([7, 100]);
    expect([frame.readFloatLE(36), frame.readUInt32LE(40)]).toEqual([40, 3]);
  });

  test("a silent mesh is retried with growing, jittered delays and without end", async () => {
    const statuses = [];
    const { mesh } = await joined({ onStatus: (status) => statuses.push(status) });
    mesh.isDown = true;
    await pass(300_000);
    expect(mesh.connectsMs[1]).toBeGreaterThan(WELCOME.silenceMs);
    const delaysMs = mesh.connectsMs.slice(2).map((ms, i) => ms - mesh.connectsMs[i + 1]);
    const late = delaysMs.slice(6);
    expect(delaysMs[0]).toBeLessThanOrEqual(500);
    expect(late.every((ms) => ms >= 2_499 && ms <= 10_000)).toBe(true);
    expect(new Set(late).size).toBeGreaterThan(10);
    mesh.isDown = false;
    await pass(10_000);
    expect(statuses).toEqual(["online", "offline", "online"]);
  });

  test("a mesh that never answered is given up after connectTimeoutMs, or at the signal", async () => {
    const mesh = Object.assign(new ScriptedMesh(), { isDown: true });
    const abort = new AbortController();
    const onStatus = vi.fn();
    const outcomes = [];
    for (const options of [{}, { connectTimeoutMs: Infinity, signal: abort.signal, onStatus }])
      joined(options, mesh).catch((error) => outcomes.push([error.reason ?? error, Date.now()]));
    await until(() => mesh.connectsMs.length === 2);
    await pass(60_000);
    abort.abort("enough");
    await pass(0);
    expect(outcomes).toEqual([
      ["unreachable", expect.closeTo(3_000, -1)],
      ["enough", 60_000],
    ]);
    expect(onStatus.mock.calls[0]).toMatchObject(["offline", { reason: "unreachable" }]);
    expect(vi.getTimerCount()).toBe(0);
  });

  test.each([
    [2_000, [2_000, 2_000, 2_000, 2_000, 2_000, 15_000]],
    [undefined, [15_000, 15_000, 15_000, 15_000, 15_000, 15_000]],
  ])("after a silence, with answerMs %s, attempts last %j ms", async (answerMs, expected) => {
    const { mesh } = await joined({}, Object.assign(new ScriptedMesh(), { answerMs }));
    const lastedMs = [];
    const { connect } = mesh;
    // A node that hangs takes each new connection, and answers nothing.
    mesh.connect = () => {
      const begunMs = Date.now();
      return { send() {}, close: () => lastedMs.push(Date.now() - begunMs) };
    };
    await pass(180_000);
    expect(lastedMs.slice(0, 6)).toEqual(expected);
    mesh.connect = connect;
  });

  test("a retry waits as long as the mesh asks, and a stale ticket is followed by a signature", async () => {
    const { mesh, link } = await joined();
    const accept = mesh.answerJoin;
    const stale = { type: "refused", agent: 0, reason: "stale-ticket", retry: true };
    mesh.answerJoin = (frame) => (frame.ticket ? stale : accept(frame));
    await mesh.send({ type: "close", reason: "busy", retry: true, retryAfterMs: 9_000 });
    await pass(9_500);
    await until(() => link.status === "online");
    expect(mesh.connectsMs[1]).toBeGreaterThan(9_000);
    expect(isProven(mesh.sent("join")[2], proofText("challenge-2", "lamp", "porch"))).toBe(true);
  });

  test("a revoked agent closes, says why, and does not retry", async () => {
    const logged = vi.spyOn(console, "error").mockImplementation(() => {});
    onTestFinished(() => logged.mockRestore());
    const { mesh, link } = await joined();
    await mesh.send({ type: "refused", agent: 0, reason: "revoked", message: "no", retry: false });
    expect(await link.closed).toMatchObject({ code: "MESH_JOIN_REFUSED", reason: "revoked" });
    expect(logged.mock.calls).toEqual([['mesh-30k: the mesh refused "lamp:porch" (revoked): no']]);
    expect(vi.getTimerCount()).toBe(0);
  });

  test("a gateway's frames leave in batches within the size limit", async () => {
    const mesh = new ScriptedMesh();
    await using gateway = createGateway({ transport: mesh, clock, keyStore: new Map() });
    const keys = Array.from({ length: 12 }, (_, i) => `k${i}`);
    await Promise.all(
      keys.map((key) => gateway.join({ kind: "lamp", key, receive: () => "ü".repeat(200) })),
    );
    mesh.texts = [];
    await mesh.send(keys.map((id, agent) => ({ type: "message", agent, id })));
    expect(mesh.sent("ready").map(({ id }) => id)).toEqual(keys);
    expect(mesh.texts.map((text) => Buffer.byteLength(text) <= 2_000)).toEqual([true, true, true]);
    expect(mesh.connectsMs).toHaveLength(1);
  });
});

describe("calls", () => {
  test("are sent again to a mesh that remembers them, and otherwise are uncertain", async () => {
    const { mesh, link } = await joined();
    const sent = link
      .get("room", "hall")
      .report(20)
      .catch((error) => error.code);
    await nextTask();
    mesh.events.close("lost");
    await pass(250);
    const [first, again] = mesh.sent("call");
    expect(again).toMatchObject({ id: first.id, action: "report", args: [20] });

    mesh.answerJoin = () => ({ type: "joined", agent: 0, ticket: "t", resumed: false });
    mesh.events.close("lost");
    const unsent = link.get("room", "hall").report(21);
    await pass(250);
    expect(await sent).toBe("MESH_CALL_UNCERTAIN");
    await mesh.send({ type: "result", agent: 0, id: mesh.sent("call")[2].id, value: "noted" });
    expect(await unsent).toBe("noted");
  });

  test("outlast an outage unless they have a timeout, and then have 30 s", async () => {
    const { mesh, link } = await joined();
    const codes = [];
    const call = (options) =>
      link
        .get("room", "hall", options)
        .read()
        .catch(({ code }) => codes.push(code));
    call();
    mesh.isDown = true;
    mesh.events.close("lost");
    call();
    call({ timeoutMs: 1000 });
    await pass(100_000);
    expect(codes).toEqual(["MESH_TIMEOUT"]);
    mesh.isDown = false;
    for (let second = 0; second < 41; second++) await pass(1000).then(() => mesh.send([]));
    expect(codes).toEqual(Array(3).fill("MESH_TIMEOUT"));
  });

  test("one-way calls start again with the oldest after a passing failure", async () => {
    const { mesh, link } = await joined();
    const answer = (i, error) =>
      mesh.send({ type: "result", agent: 0, id: mesh.sent("call")[i].id, error });
    const room = link.get("room", "hall", { oneWay: true });
    for (const value of [1, 2, 3]) await room.report(value);
    await answer(0);
    await answer(1, { code: "MESH_STOPPED", message: "" });
    await room.report(4);
    await pass(1000);
    for (const i of [3, 4, 5]) await answer(i);
    const sent = mesh
      .sent("call")
      .map(({ args, ticket }) => `${args} ${ticket.number} ${ticket.settled}`);
    expect(sent).toEqual(["1 1 0", "2 2 0", "3 3 0", "2 2 1", "3 3 1", "4 4 1"]);
  });

  test("end at their timeout, their signal, or the link's close", async () => {
    const { link } = await joined();
    const abort = new AbortController();
    const calls = [{ timeoutMs: 50 }, { signal: abort.signal }, {}].map((options) =>
      link
        .get("room", "hall", options)
        .read()
        .catch((error) => error.code),
    );
    abort.abort({ code: "MINE" });
    await pass(50);
    await link.close();
    expect(await Promise.all(calls)).toEqual(["MESH_TIMEOUT", "MINE", "MESH_LINK_CLOSED"]);
  });
});

describe("keys", () => {
  test("a device that stops during a rotation can join with whichever key the mesh has", async () => {
    const { mesh, link, keyStore } = await joined();
    await mesh.send({ type: "rotate", agent: 0 });
    await until(() => mesh.sent("rekey").length === 1);
    const [rekey] = mesh.sent("rekey");
    expect(isProven(rekey, proofText("challenge-1", "lamp", "porch"))).toBe(true);
    await link.close();

    for (const enrolled of [link.publicKey, rekey.publicKey]) {
      const later = new ScriptedMesh();
      const accept = later.answerJoin;
      const wrong = { type: "refused", agent: 0, reason: "wrong-key", retry: false };
      later.answerJoin = (frame) => (frame.publicKey === enrolled ? accept(frame) : wrong);
      expect((await joined({ keyStore }, later)).link.publicKey).toBe(enrolled);
    }
    await until(() => keyStore.get("lamp:porch").length === 64);
  });

  test("a key that cannot be stored is not enrolled, and a damaged one is not replaced", async () => {
    const mesh = new ScriptedMesh();
    const full = { get: () => undefined, set: () => Promise.reject(new Error("disk full")) };
    await expect(joined({ keyStore: full }, mesh)).rejects.toThrow(/"lamp:porch": disk full/);
    const damaged = new Map([["lamp:porch", "abc"]]);
    await expect(joined({ keyStore: damaged }, mesh)).rejects.toThrow(/64 hex digits/);
    expect([damaged.get("lamp:porch"), mesh.connectsMs]).toEqual(["abc", []]);
  });
});

test.each([
  [{ key: undefined }, "key: expected a string of 1 to 512 characters, got undefined"],
  [{ token: "x" }, /unknown option "token"; expected one of .*joinToken/],
  [{ actions: { fade: { prepare() {} } } }, "actions: expected an object of functions"],
  [{ transport: undefined, url: "localhost:7300" }, "url: expected a URL such as ws://"],
  [{ transport: undefined }, "url: expected a URL such as ws://"],
])("the options %o are refused", async (options, message) => {
  await expect(joined(options)).rejects.toThrow(message);
});
