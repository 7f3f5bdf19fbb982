// attachMesh and connectMesh over real sockets. clients-virtual.slow.test.ts has outages and timing.
import { once } from "node:events";
import { request } from "node:http";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { WebSocket, WebSocketServer } from "ws";
import { attachMesh, createMesh } from "../../dist/index.js";
import { exactValues } from "../support/exact-values.ts";
import { until } from "../support/mesh.ts";
import { startNamed, temporaryDirectory } from "../support/named.ts";
import { CLIENT_KINDS, POLICY, serve } from "../support/served-clients.ts";

let mesh: Awaited<ReturnType<typeof createMesh>>;
beforeAll(async () => {
  mesh = await createMesh({ kinds: CLIENT_KINDS, workers: 1, maxActive: 256, log: "silent" });
});
afterAll(() => mesh.stop({ deadlineMs: 0 }));

const codeOf = (promise) =>
  promise.then(
    () => "fulfilled",
    ({ code }) => code,
  );
const numbers = (length) => Array.from({ length }, (_, i) => i + 1);

/** A connection that has been welcomed, and speaks the protocol without the client's checks. */
async function raw(url, options = {}) {
  const socket = new WebSocket(url, options);
  onTestFinished(() => socket.terminate());
  const frames = [];
  socket.on("message", (data) => frames.push(...JSON.parse(data)));
  const send = (...batch) => socket.send(JSON.stringify(batch));
  const next = (type) => until(type, () => frames.find(([first]) => first === type));
  await once(socket, "open");
  send(["hello", 1, crypto.randomUUID().replaceAll("-", ""), "raw"]);
  await next("welcome");
  return { socket, frames, send, next };
}

describe("a client", () => {
  test("calls with exact values, as its user", async () => {
    const room = (await (await serve(mesh)).connect()).get("room", "values");
    expect(await room.echo(exactValues())).toEqual(exactValues());
    const long = ["é".repeat(100), "\n".repeat(40_000)];
    expect(await Promise.all(long.map((each) => room.echo(each)))).toEqual(long);
    expect(await room.who()).toEqual({ id: "ada" });
    await expect(room.echo({ f() {} })).rejects.toThrow("args[0].f is a Function");
    expect(await codeOf(room.echo("x".repeat(2 ** 20)))).toBe("MESH_PAYLOAD_TOO_LARGE");
    expect(`${room}`).toBe("room:values");
  });

  test("keeps a burst in order, however long allow takes", async () => {
    let asked = 0;
    const allow = () =>
      ++asked % 7 > 0 || new Promise((resolve) => setTimeout(resolve, asked % 3, true));
    const room = (await (await serve(mesh, { allow })).connect()).get("room", "burst");
    expect(await Promise.all(numbers(1000).map((n) => room.say(n)))).toEqual(numbers(1000));
  });

  test("sees only an error's name and code, and reaches only actions", async () => {
    const { send, frames } = await raw((await serve(mesh)).url);
    const actions = ["sweep", "constructor", "__proto__", "onSubscribe", "1", "count", "fail"];
    send(...actions.map((action, i) => ["call", i + 1, "room", "a", action, [], null, 30_000, 0]));
    await until("all answers", () => frames.length === 8);
    expect(frames.pop()[2]).toEqual({
      name: "TypeError",
      code: "E_LUCK",
      message: "the server could not complete the request",
    });
    expect(frames.slice(1).map((frame) => frame[2].code)).toEqual([
      ...["MESH_FORBIDDEN", ...Array(4).fill("MESH_UNKNOWN_ACTION"), "MESH_STREAM_ACTION"],
    ]);
  });

  test("is refused by a wrong token, and by a hook that throws", async () => {
    const onError = vi.fn();
    const { connect } = await serve(mesh, { onError, allow: () => Promise.reject("the password") });
    expect(await codeOf(connect({ token: "wrong" }))).toBe("MESH_UNAUTHENTICATED");
    await expect((await connect()).get("room", "a").who()).rejects.toThrow(
      /^the server's allow hook failed$/,
    );
    expect(onError.mock.calls).toEqual([["the password"]]);
  });

  test("can be disconnected, or made to authenticate again", async () => {
    const { connect, clients } = await serve(mesh);
    const token = vi.fn(async () => "ada");
    const [ada, bob] = [await connect({ token }), await connect({ token: "bob" })];
    for (const client of [ada, bob]) await client.subscribe("room", "kick", {});
    expect(clients.disconnect("ada", { reconnect: true })).toBe(1);
    await ada.get("room", "kick").who();
    expect(token).toHaveBeenCalledTimes(2);
    expect(clients.disconnect(({ id }) => id === "ada")).toBe(1);
    expect((await ada.closed).code).toBe("MESH_DISCONNECTED");
    expect(await codeOf(ada.get("room", "kick").who())).toBe("MESH_DISCONNECTED");
    await until(
      "only bob",
      async () => `${(await bob.get("room", "kick").state()).online}` === "bob",
    );
  });

  test("continues through a restart of the mesh", async () => {
    const options = { kinds: CLIENT_KINDS, workers: 1, dataDir: temporaryDirectory() };
    await using first = await startNamed(options);
    const { connect, server } = await serve(first);
    const client = await connect();
    const [room, lines, onGap] = [client.get("room", "a"), [], vi.fn()];
    await client.subscribe("room", "a", { line: (n) => lines.push(n) }, { onGap });
    const said = numbers(600).map((n) => room.say(n));
    await said[0];
    await first.stop();
    await using second = await startNamed(options);
    await attachMesh(second, server, POLICY);
    expect(await Promise.all(said)).toEqual(numbers(600));
    await room.say(601);
    await until("the last event", () => lines.at(-1) === 601);
    expect(lines).toEqual(
      numbers(601).filter((n) => onGap.mock.calls.length === 0 || lines.includes(n)),
    );
    expect(await room.state()).toMatchObject({ lines: numbers(601), online: ["ada"] });
  });
});

describe("a limit", () => {
  test.each([
    ["maxCalls", "MESH_CALL_LIMIT", (id) => ["call", id, "room", "a", "who", [], null, 30_000, 0]],
    [
      "requestsPerSecond",
      "MESH_RATE_LIMIT",
      (id) => ["call", id, "room", "a", "who", [], null, 30_000, 0],
    ],
    ["maxStreams", "MESH_STREAM_LIMIT", (id) => ["stream", id, "room", "a", "count", [9], null, 0]],
    [
      "maxSubscriptions",
      "MESH_SUBSCRIPTION_LIMIT",
      (id) => ["subscribe", id, "room", "a", [], null],
    ],
  ])("of %s refuses the excess, and no other client", async (name, code, frameOf) => {
    const { url, connect } = await serve(mesh, { limits: { [name]: 2 } });
    const { send, next } = await raw(url);
    send(...numbers(6).map(frameOf));
    expect((await next("error"))[2]).toMatchObject({
      code,
      message: expect.stringContaining(name),
    });
    expect(await (await connect()).get("room", "a").echo(1)).toBe(1);
  });

  test("closes a flood, a huge message and one connection too many", async () => {
    const { url, connect } = await serve(mesh, { limits: { maxConnections: 2 } });
    const [flood, huge] = [await raw(url), await raw(url)];
    expect(await codeOf(connect())).toBe("MESH_BUSY");
    flood.send(...Array(10_000).fill(["ping", 1]));
    expect((await flood.next("close"))[1]).toMatchObject({ code: "MESH_RATE_LIMIT", retry: true });
    huge.send("x".repeat(2 ** 20));
    expect((await once(huge.socket, "close"))[0]).toBe(1009);
  });

  test("drops a subscriber that does not read, while the others get every event", async () => {
    const { url, connect, clients } = await serve(mesh, { limits: { maxBufferedBytes: 2 ** 20 } });
    const [slow, client, line] = [await raw(url), await connect(), vi.fn()];
    slow.send(["subscribe", 1, "room", "slow", ["line"], null]);
    await slow.next("subscribed");
    slow.socket.pause();
    await client.subscribe("room", "slow", { line });
    let sent = 0;
    for (; clients.connections === 2 && sent < 2000; sent++)
      await client.get("room", "slow").emit("line", 1, 50_000);
    expect(line).toHaveBeenCalledTimes(sent);
    slow.socket.resume();
    expect((await slow.next("close"))[1].code).toBe("MESH_SLOW_READER");
  });
});

describe("the server", () => {
  const post = async (url, body, headers = {}) => {
    const response = await fetch(url, {
      method: "POST",
      body,
      headers: { authorization: "Bearer ada", ...headers },
    });
    const value = await response.json();
    return [response.status, value?.error?.code ?? value];
  };

  test("answers POST, and keeps each user's idempotency keys apart", async () => {
    const { url, connect } = await serve(mesh);
    const say = (token) =>
      post(`${url}/room/a%2Fb/say`, '["hi"]', {
        authorization: `Bearer ${token}`,
        "idempotency-key": "k",
      });
    expect([await say("ada"), await say("bob"), await say("ada")]).toEqual([
      [200, 1],
      [200, 2],
      [200, 1],
    ]);
    expect(await (await connect()).get("room", "a/b", { idempotencyKey: "k" }).say("hi")).toBe(1);
    expect(await say("wrong")).toEqual([401, "MESH_UNAUTHENTICATED"]);
    for (const [path, body, ...expected] of [
      ["a/who", "", 200, { id: "ada" }],
      ["a/sweep", "[]", 403, "MESH_FORBIDDEN"],
      ["a/nothing", "[]", 404, "MESH_UNKNOWN_ACTION"],
      ["a/fail", "[]", 500, "E_LUCK"],
      ["%ff/echo", "[]", 400, "MESH_INVALID_OPTION"],
      ["a/echo", "7", 400, "MESH_INVALID_OPTION"],
      ["a/echo", `${"[".repeat(9999)}${"]".repeat(9999)}`, 400, "MESH_UNSUPPORTED_VALUE"],
      ["a/echo", " ".repeat(2 ** 21), 413, "MESH_PAYLOAD_TOO_LARGE"],
    ])
      expect(await post(`${url}/room/${path}`, body)).toEqual(expected);
  });

  test("admits only its own and the listed origins, and ignores cookies under *", async () => {
    const [origin, other] = ["https://app.test", "https://other.test"];
    const { url } = await serve(mesh, { origins: [origin] });
    for (const each of [origin, new URL(url).origin]) await raw(url, { origin: each });
    await expect(raw(url, { origin: other })).rejects.toThrow("403");
    expect(await post(`${url}/room/a/who`, "", { origin: other })).toEqual([403, "MESH_FORBIDDEN"]);
    const open = await serve(mesh, {
      origins: ["*", origin],
      authenticate: ({ headers }) => headers.cookie,
    });
    const who = (from) => post(`${open.url}/room/a/who`, "", { origin: from, cookie: "ada" });
    expect([await who(origin), await who(other)]).toEqual([
      [200, "ada"],
      [401, "MESH_UNAUTHENTICATED"],
    ]);
  });

  test.each(["/own", "/mesh/room/a/echo"])(
    "a POST to %s that offers HTTP/2 keeps a body that comes later",
    async (path) => {
      const { port, server } = await serve(mesh);
      server
        .removeAllListeners("request")
        .on("request", async (asked, response) => response.end(await text(asked)));
      const headers = {
        connection: "upgrade",
        upgrade: "h2c",
        authorization: "Bearer ada",
        "content-length": 3,
      };
      const sent = request(`http://127.0.0.1:${port}${path}`, {
        method: "POST",
        headers,
        agent: false,
      });
      sent.flushHeaders();
      const [socket] = await once(server, "connection");
      await expect.poll(() => socket.bytesRead, { timeout: 30_000 }).toBeGreaterThan(0);
      const [response] = await once(sent.end("[7]"), "response");
      expect(await text(response)).toBe(path === "/own" ? "[7]" : "7");
    },
  );

  test("leaves other routes and upgrades to the application", async () => {
    const { url, server, connect, clients } = await serve(mesh);
    const headers = { connection: "upgrade", upgrade: "h2c", authorization: "Bearer ada" };
    const offering = async (path) =>
      text(
        (await once(request(url + path, { method: "POST", headers }).end("[7]"), "response"))[0],
      );
    expect([await offering("/other"), await offering("/room/a/echo")]).toEqual(["app", "7"]);
    new WebSocketServer({ server, path: "/mesh2" }).on("connection", (socket) =>
      socket.close(4321),
    );
    expect((await once(new WebSocket(`${url}2`), "close"))[0]).toBe(4321);
    expect(await (await connect()).get("room", "a").echo(1)).toBe(1);
    expect(await offering("/room/a/echo")).toBe("7");
    expect(await (await fetch(`${url}/v1/commands/status`)).text()).toBe("app");
    await clients.close();
    expect(await (await fetch(`${url}/room/a/echo`, { method: "POST" })).text()).toBe("app");
  });

  test.each([
    [{ allow: undefined }, /^allow: expected a function/],
    [{ origins: ["https://app.test/"] }, /^origins: /],
    [{ limits: { maxCalls: 0 } }, /^limits\.maxCalls: /],
    [{ autenticate() {} }, /"autenticate"; did you mean "authenticate"/],
  ])("refuses the options %o", (options, message) =>
    expect(serve(mesh, options)).rejects.toThrow(message),
  );
});
