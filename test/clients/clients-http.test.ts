// What `attachMesh` needs real sockets for: webhooks, HTTP/2, proxies, and users who are disconnected while offline.
import { createHmac } from "node:crypto";
import { once } from "node:events";
import { Agent, request } from "node:http";
import http2 from "node:http2";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { WebSocket } from "ws";
import { attachMesh, createMesh, refuse } from "../../dist/index.js";
import { until } from "../support/mesh.ts";
import { CLIENT_KINDS, POLICY, serve } from "../support/served-clients.ts";

let mesh: Awaited<ReturnType<typeof createMesh>>;
beforeAll(async () => {
  mesh = await createMesh({ kinds: CLIENT_KINDS, workers: 1, maxActive: 256, log: "silent" });
});
afterAll(() => mesh.stop({ deadlineMs: 0 }));

async function post(url, body, headers = {}) {
  const sent = request(url, {
    method: "POST",
    headers: { authorization: "Bearer ada", ...headers },
  });
  const [response] = await once(sent.end(body), "response");
  const value = JSON.parse(await text(response));
  return [response.statusCode, value?.error ?? value];
}

describe("a POST", () => {
  test("gets 503 once the mesh stops, until the next is attached or the routes are closed", async () => {
    const start = () =>
      createMesh({ kinds: CLIENT_KINDS, workers: 1, maxActive: 8, log: "silent" });
    await using first = await start();
    const { server, url } = await serve(first);
    const echo = () => post(`${url}/room/a/echo`, "[1]");
    const stopped = first.stop();
    expect(await echo()).toMatchObject([503, { code: "MESH_STOPPED" }]);
    await stopped;
    expect(await echo()).toMatchObject([503, { code: "MESH_STOPPED" }]);
    await using second = await start();
    const clients = await attachMesh(second, server, POLICY);
    expect(await echo()).toEqual([200, 1]);
    await clients.close();
    expect(await (await fetch(`${url}/room/a/echo`, { method: "POST" })).text()).toBe("app");
  });

  test("passes an object as the one argument, and its raw body to authenticate", async () => {
    const sign = (body) => createHmac("sha256", "secret").update(body).digest("hex");
    const authenticate = ({ body, url, headers }) =>
      headers["x-signature"] === sign(body) && { id: url };
    const { url } = await serve(mesh, { authenticate });
    const body = '{ "paid":  true }';
    const headers = { "x-signature": sign(body) };
    expect(await post(`${url}/room/a/echo`, body, headers)).toEqual([200, { paid: true }]);
    expect(await post(`${url}/room/a/who?v=1`, body, headers)).toEqual([
      200,
      { id: "/mesh/room/a/who?v=1" },
    ]);
    expect((await post(`${url}/room/a/echo`, '{"paid":true}', headers))[0]).toBe(401);
  });

  test.each([
    [Buffer.from('\ufeff["Café €"]'), ""],
    [Buffer.from('\ufeff["Café €"]', "utf16le"), "; charset=utf-8"],
    [Buffer.from('\ufeff["Café €"]', "utf16le").swap16(), ""],
    [Buffer.from('["Café \x80"]', "latin1"), '; Charset="windows-1252"'],
    [Buffer.from('["Café €"]'), '; a="; charset=latin1"; charset=utf-8'],
    [Buffer.from('["Café €"]'), '; a="\\"; charset=latin1"'],
    [Buffer.from('["Café \x80"]', "latin1"), '; a="; charset=utf-8\\\\"; charset = windows-1252'],
  ])("reads a byte order mark or a charset: %#", async (body, parameter) => {
    const { url } = await serve(mesh);
    const headers = { "content-type": `application/json${parameter}` };
    expect(await post(`${url}/room/a/echo`, body, headers)).toEqual([200, "Café €"]);
  });

  test.each(["", "; charset=nonsense"])(
    "refuses bytes that are not UTF-8: %j",
    async (parameter) => {
      const { url } = await serve(mesh);
      const headers = { "content-type": `application/json${parameter}` };
      const answer = await post(`${url}/room/a/echo`, Buffer.from('["Café"]', "latin1"), headers);
      expect(answer).toMatchObject([400, { message: expect.stringMatching(/^charset: /) }]);
    },
  );

  test("sends a signal once for its key, and gets 404 without a run", async () => {
    const kinds = fileURLToPath(new URL("../fixtures/signals/kinds.mjs", import.meta.url));
    const own = await createMesh({ kinds, workers: 1, maxActive: 256, log: "silent" });
    onTestFinished(() => own.stop({ deadlineMs: 0 }));
    const job = `${(await serve(own, { allow: () => true })).url}/job/a`;
    const noRun = { code: "MESH_RUN_NOT_FOUND", message: expect.stringContaining("found no run") };
    expect(await post(`${job}/note`, '["early"]')).toMatchObject([404, noRun]);
    await own.get("job", "a", { oneWay: true }).work();
    for (const text of ["one", "one", "two"])
      expect((await post(`${job}/note`, `["${text}"]`, { "idempotency-key": text }))[0]).toBe(200);
    await post(`${job}/go`, "[]");
    expect(await own.get("job", "a").seen()).toEqual([true, "one", "two", undefined]);
  });

  test("says that a compressed body, or the number of arguments, is what it refuses", async () => {
    const echo = `${(await serve(mesh)).url}/room/a/echo`;
    const compressed = await post(echo, gzipSync("[1]"), { "content-encoding": "gzip" });
    expect(compressed[1].message).toMatch(/^Content-Encoding: .*uncompressed.*"gzip"/);
    const [, tooMany] = await post(echo, JSON.stringify(new Array(257).fill(0)));
    expect(tooMany.message).toMatch(/up to 256 values, got "257 values"/);
  });

  test("on a connection that stays open does not keep a closed server waiting", async () => {
    const authenticate = vi.fn(() => ({ id: "ada" }));
    const { url, server } = await serve(mesh, { authenticate });
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    onTestFinished(() => agent.destroy());
    const connectionOfAnswer = async () => {
      const sent = request(`${url}/room/a/echo`, { method: "POST", agent }).end("[1]");
      const [response] = await once(sent, "response");
      expect(await text(response)).toBe("1");
      return response.headers.connection;
    };
    const closed = once(server, "close");
    // During a request, because `close` ends idle connections.
    authenticate.mockImplementationOnce(() => server.close() && { id: "ada" });
    expect(await connectionOfAnswer()).toBe("keep-alive");
    expect(await connectionOfAnswer()).toBe("close");
    await closed;
  });

  test("takes a quoted and a bare idempotency key as one", async () => {
    const { url } = await serve(mesh);
    for (const key of ['a"b', '"a\\"b"'])
      expect(await post(`${url}/room/keys/say`, '["hi"]', { "idempotency-key": key })).toEqual([
        200, 1,
      ]);
  });

  test("answers a refusal by who has thrown it, and a client does not retry a refused token", async () => {
    const onError = vi.fn();
    const { url, connect } = await serve(mesh, {
      onError,
      authenticate: ({ token }) =>
        token === "old" ? refuse("EXPIRED", "log in again", { ms: 5 }) : { id: token },
      allow: ({ key }) => key !== "paid" || Promise.reject(refuse("UPGRADE")),
    });
    const expired = { code: "EXPIRED", message: "log in again", data: { ms: 5 } };
    expect(await post(`${url}/room/a/who`, "", { authorization: "Bearer old" })).toMatchObject([
      401,
      expired,
    ]);
    expect(await post(`${url}/room/paid/who`, "")).toMatchObject([403, { code: "UPGRADE" }]);
    expect(await post(`${url}/room/a/decline`, "")).toMatchObject([
      422,
      { code: "FULL", data: { free: [1] } },
    ]);
    await expect(connect({ token: "old" })).rejects.toMatchObject(expired);
    expect(onError).not.toHaveBeenCalled();
  });

  test("may have an idempotency key only if the user has a lasting identity", async () => {
    const authenticate = () => ({ userId: "ada", exp: 5 });
    const keyed = { "idempotency-key": "k-1" };
    const unnamed = await serve(mesh, { authenticate });
    expect((await post(`${unnamed.url}/room/a/who`, ""))[0]).toBe(200);
    expect(await post(`${unnamed.url}/room/a/who`, "", keyed)).toMatchObject([
      400,
      { code: "MESH_INVALID_OPTION", message: expect.stringContaining("identify") },
    ]);
    const named = await serve(mesh, { authenticate, identify: ({ userId }) => userId });
    expect((await post(`${named.url}/room/a/who`, "", keyed))[0]).toBe(200);
  });

  test("may have the headers of allowHeaders", async () => {
    const origin = "https://app.test";
    const { url } = await serve(mesh, { origins: [origin], allowHeaders: ["traceparent"] });
    const { headers } = await fetch(`${url}/room/a/who`, {
      method: "OPTIONS",
      headers: { origin },
    });
    expect(headers.get("access-control-allow-headers")).toMatch(/^authorization, .*, traceparent$/);
  });

  test("of a page is admitted behind a proxy that drops the port", async () => {
    const { url } = await serve(mesh);
    const status = async (origin, more) =>
      (await post(`${url}/room/a/who`, "", { host: "app.test", origin, ...more }))[0];
    expect(await status("https://app.test:8443")).toBe(200);
    expect(await status("https://app.test:8443", { "sec-fetch-site": "same-site" })).toBe(403);
    expect(await status("https://app.test:8443", { host: "app.test:3000" })).toBe(403);
    expect(await status("https://app.test.other.test:8443")).toBe(403);
  });

  test("of a refused page is logged once, with its Origin and Host", async () => {
    const warn = vi.spyOn(mesh.named.port.log, "warn");
    onTestFinished(() => warn.mockRestore());
    const { url } = await serve(mesh);
    for (const origin of ["http://app.test", "http://page.test", "http://page.test"])
      await post(`${url}/room/a/who`, "", { host: "app.test", origin });
    expect(warn.mock.calls).toEqual([
      [{ origin: "http://page.test", host: "app.test" }, expect.stringContaining("changeOrigin")],
    ]);
  });

  test("works on an HTTP/2 server, also one without a handler", async () => {
    const server = http2.createServer();
    await once(server.listen(0, "127.0.0.1"), "listening");
    await using _ = await attachMesh(mesh, server, POLICY);
    const origin = `http://127.0.0.1:${server.address().port}`;
    const session = http2.connect(origin);
    onTestFinished(() => void [session.destroy(), server.close()]);
    const headers = {
      ":method": "POST",
      ":path": "/mesh/room/a/echo",
      authorization: "Bearer ada",
      origin,
    };
    expect(await text(session.request(headers).end("[7]"))).toBe("7");
    expect(await text(session.request({ ":path": "/mesh/client.js" }))).toContain("connectMesh");
  });

  test("makes no call if its sender leaves before the end of the body", async () => {
    const bodies = [];
    const server = http2.createServer();
    await once(server.listen(0, "127.0.0.1"), "listening");
    const authenticate = ({ body }) => bodies.push(String(body));
    await using _ = await attachMesh(mesh, server, { ...POLICY, authenticate });
    const session = http2.connect(`http://127.0.0.1:${server.address().port}`);
    onTestFinished(() => void [session.destroy(), server.close()]);
    const headers = { ":method": "POST", ":path": "/mesh/room/a/echo" };
    const unfinished = session.request(headers);
    const [stream] = await once(server, "stream");
    unfinished.on("error", () => {}).destroy(new Error("the sender has gone"));
    await new Promise((resolve) => stream.once("close", resolve));
    expect(await text(session.request(headers).end("[7]"))).toBe("7");
    expect(bodies).toEqual(["[7]"]);
  });
});

describe("disconnect", () => {
  /** One connection of a client that subscribes, and the server's first answer to that. */
  async function visit(url, secret, key, after = null) {
    const socket = new WebSocket(url);
    const frames = [];
    onTestFinished(() => socket.terminate());
    socket.on("message", (data) => frames.push(...JSON.parse(data)));
    await once(socket, "open");
    socket.send(JSON.stringify([["hello", 1, secret.repeat(32), "ada"]]));
    await until("a greeting", () => frames.length > 0);
    if (frames[0][0] === "welcome")
      socket.send(JSON.stringify([["subscribe", 1, "room", key, [], after]]));
    const answer = await until("an answer", () => frames.find(([type]) => type !== "welcome"));
    socket.terminate();
    return answer;
  }
  const stateOf = (key) => mesh.get("room", key).state();

  test("reaches a client that is offline", async () => {
    const { url, clients } = await serve(mesh);
    const offline = () => until("the cut", () => clients.connections === 0);
    const [, , first] = await visit(url, "a", "offline");
    await offline();
    expect(clients.disconnect("ada", { reconnect: true })).toBe(1);
    await until("onUnsubscribe", async () => (await stateOf("offline")).online.length === 0);
    const [, , second] = await visit(url, "a", "offline", first);
    await offline();
    await visit(url, "a", "offline", second);
    expect(await stateOf("offline")).toMatchObject({ joins: 2, online: ["ada"] });
    await offline();
    clients.disconnect("ada");
    expect(await visit(url, "a", "offline", second)).toEqual([
      "close",
      expect.objectContaining({ code: "MESH_DISCONNECTED" }),
    ]);
    expect((await visit(url, "b", "offline"))[0]).toBe("subscribed");
  });

  test("reaches a subscription that another server has opened", async () => {
    const [one, two] = [await serve(mesh), await serve(mesh)];
    const [, , position] = await visit(one.url, "c", "moved");
    expect(two.clients.disconnect(({ id }) => id === "ada", { reconnect: true })).toBe(0);
    await visit(two.url, "c", "moved", position);
    expect(await stateOf("moved")).toMatchObject({ joins: 2, online: ["ada"] });
  });
});
