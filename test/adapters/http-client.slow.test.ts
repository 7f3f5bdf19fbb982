// What all HTTP clients of the mesh share: retries, proxies, headers and logins. Every server is on loopback.
import type { ServerResponse } from "node:http";
import { createSecureServer } from "node:http2";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { inspect } from "node:util";
import { afterEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { HttpPool } from "../../base/platform/http/http-pool.ts";
import { isRetryableError, isTooLong, wasNeverSent } from "../../base/platform/http/http-retry.ts";
import { readConfig } from "../../console/cli/start/config.ts";
import { selfSigned } from "../support/certificate.ts";
import { createMesh, readyValue, until } from "../support/mesh.ts";
import { type Heard, say, startOtherSide } from "../support/other-side.ts";
import { startProxy } from "../support/proxy-server.ts";

const ONE = "sector-1/cluster-1/agent-1";
const TINY = {
  topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 3 },
  workers: 1,
  log: "silent",
} as const;
const QUICK = { backoffMs: 1, maxBackoffMs: 5 };
const PATIENT = { timeoutMs: 50_000 };
const LONG_PAGE = "back soon ".repeat(200_000);

afterEach(() => vi.unstubAllEnvs());

const basic = (login: string) => `Basic ${Buffer.from(login).toString("base64")}`;
const withLogin = (url: string, login: string) => url.replace("//", `//${login}@`);
const portOf = (url: string) => Number(new URL(url).port);

function useProxy(variables: Record<string, string>) {
  for (const name of ["HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"])
    for (const spelling of [name, name.toLowerCase()]) vi.stubEnv(spelling, variables[spelling]);
}

function newPool() {
  const pool = new HttpPool({ connections: 2, maxResponseBytes: 1000 });
  onTestFinished(() => pool.close());
  const get = (url: string, timeoutMs = 20_000) =>
    pool.send({ method: "GET", url, headers: {}, timeoutMs });
  return { pool, get };
}

/** Answers a card that names `rpcUrl`, and gives messages to `answer`. */
function a2aServer(rpcUrl: () => string, answer: (heard: Heard, response: ServerResponse) => void) {
  return startOtherSide((heard, response) => {
    if (heard.method === "POST") return answer(heard, response);
    const url = rpcUrl();
    const supportedInterfaces = [{ url, protocolBinding: "JSONRPC", protocolVersion: "1.0" }];
    say(response, 200, { name: "a", capabilities: {}, skills: [], supportedInterfaces });
  });
}

describe("an HTTP agent", () => {
  test("retries every 5xx that may pass, however long or broken its page", async () => {
    const troubles: ((response: ServerResponse) => unknown)[] = [
      ...[507, 520, 524, 529].map((status) => (r: ServerResponse) => say(r, status)),
      (response) => response.writeHead(503).end(LONG_PAGE),
      (response) => response.writeHead(502).write("half a", () => response.destroy()),
    ];
    await using other = await startOtherSide(({ json }, response) => {
      if (typeof json.message === "number") return response.writeHead(json.message).end(LONG_PAGE);
      return (troubles.shift() ?? ((r) => say(r, 200, "done")))(response);
    });
    await using mesh = await createMesh({ ...TINY, agent: { http: { url: other.url, ...QUICK } } });
    expect(readyValue(await mesh.ask(ONE, "work", PATIENT))).toBe("done");
    expect(other.heard).toHaveLength(7);
    await expect(mesh.ask(ONE, 501, PATIENT)).rejects.toThrow(/501 back soon/);
    await expect(mesh.ask("sector-1/cluster-1/agent-2", 404, PATIENT)).rejects.toThrow(
      /404 back soon/,
    );
    expect(other.heard).toHaveLength(9);
  });

  test("reads a 409 in plain text as a conflict", async () => {
    await using other = await startOtherSide((_, response) => response.writeHead(409).end("taken"));
    await using mesh = await createMesh({ ...TINY, agent: { http: { url: other.url } } });
    const conflict = { type: "DATA_CONTRADICTION", received: "taken" };
    expect(await mesh.ask(ONE, "work", PATIENT)).toMatchObject({ state: -1, conflict });
  });

  test("goes through the proxy with both logins, a User-Agent and one header per name", async () => {
    await using other = await startOtherSide((_, response) => say(response, 200, "done"));
    await using proxy = await startProxy(portOf(other.url));
    useProxy({ http_proxy: withLogin(proxy.url, "pat:p%40ss") });
    const url = `${withLogin(other.url, "ann:100%25%3Asure")}/in?a=1`;
    const headers = { "Content-Type": "application/x.order+json", "Idempotency-Key": "mine" };
    await using mesh = await createMesh({ ...TINY, agent: { http: { url, headers } } });
    expect(readyValue(await mesh.ask(ONE, "work", PATIENT))).toBe("done");
    expect(proxy.seen).toEqual([{ line: `POST ${other.url}/in?a=1`, login: basic("pat:p@ss") }]);
    expect(other.heard[0].headers).toMatchObject({
      host: new URL(other.url).host,
      authorization: basic("ann:100%:sure"),
      "user-agent": expect.stringMatching(/^mesh-30k\/\d+\.\d+\.\d+/),
      "content-type": "application/x.order+json",
      "idempotency-key": other.heard[0].json.id,
    });
    proxy.refusals.push(407);
    await expect(mesh.ask(ONE, "work", PATIENT)).rejects.toThrow(/the proxy 127\S+ answered 407/);
    expect(proxy.seen).toHaveLength(2);
  });
});

test.each([
  { http: { url: "http://ann:hunter2@127.0.0.1:1", headers: { Authorization: "Bearer b" } } },
  { a2a: { url: "http://hunter2@127.0.0.1:1", headers: { AUTHORIZATION: "Bearer b" } } },
  { http: { url: "http://ann:hunter2/x@127.0.0.1:1" } },
  { http: { url: new URL("http://ann:hunter2@127.0.0.1:1") } },
  { http: { url: "http://127.0.0.1:1", headers: { "x-key": "hunter2\nx-other: 1" } } },
])("a bad login or header is refused at start, and not shown (%#)", async (agent) => {
  const error = await createMesh({ ...TINY, agent: agent as never }).catch((thrown) => thrown);
  expect(error.code).toBe("MESH_INVALID_OPTION");
  expect(inspect(error)).not.toContain("hunter2");
});

test("the console refuses a login in its model's URL without showing it", () => {
  const flags = { llmUrl: "http://ann:hunter2@127.0.0.1:1/v1" };
  expect(() => readConfig({ flags, env: {}, cwd: "." })).toThrow('got "http://***@127.0.0.1:1/v1"');
});

describe("an A2A agent", () => {
  test("retries an internal error and a long 522, and sends the URL's login with each request", async () => {
    const troubles = [-32_603, 522];
    await using remote = await a2aServer(
      () => `${remote.url}/rpc`,
      ({ json: { id, params } }, response) => {
        const code = params.message.parts[0].text === "bad" ? -32_602 : troubles.shift();
        if (code === 522) return void response.writeHead(code).end(LONG_PAGE);
        const message = { messageId: "m", role: "ROLE_AGENT", parts: [{ text: "done" }] };
        const outcome = code ? { error: { code, message: "no" } } : { result: { message } };
        say(response, 200, { jsonrpc: "2.0", id, ...outcome });
      },
    );
    const a2a = { url: withLogin(remote.url, "ann:word"), headers: { "User-Agent": "fleet/2" } };
    await using mesh = await createMesh({ ...TINY, agent: { a2a: { ...a2a, ...QUICK } } });
    expect(readyValue(await mesh.ask(ONE, "work", PATIENT))).toBe("done");
    await expect(mesh.ask(ONE, "bad", PATIENT)).rejects.toThrow(/: no/);
    expect(remote.heard.filter(({ method }) => method === "POST")).toHaveLength(4);
    for (const { headers } of remote.heard)
      expect(headers).toMatchObject({ authorization: basic("ann:word"), "user-agent": "fleet/2" });
  });

  test("behind a proxy still refuses a card that names another origin", async () => {
    await using elsewhere = await startOtherSide((_, response) => say(response, 200));
    await using remote = await a2aServer(
      () => elsewhere.url,
      (_, response) => say(response, 404),
    );
    await using proxy = await startProxy(portOf(remote.url));
    useProxy({ HTTP_PROXY: proxy.url });
    await using mesh = await createMesh({ ...TINY, agent: { a2a: { url: remote.url } } });
    await expect(mesh.ask(ONE, "work", PATIENT)).rejects.toThrow(/not among `origins`/);
    expect(new Set(proxy.seen.map(({ line }) => line))).toEqual(
      new Set([`GET ${remote.url}/.well-known/agent-card.json`]),
    );
    expect(elsewhere.heard).toEqual([]);
  });

  test("does not show the login when its card is missing", async () => {
    await using remote = await startOtherSide((_, response) => say(response, 404));
    const url = withLogin(remote.url, "ann:hunter2");
    await using mesh = await createMesh({ ...TINY, agent: { a2a: { url } } });
    const error = await mesh.ask(ONE, "work", PATIENT).catch((thrown) => thrown);
    expect(error.message).toContain("404");
    expect(inspect(error)).not.toContain("hunter2");
  });
});

describe("the pool", () => {
  test("tunnels https, checks the server's certificate, and tells a refusal from an outage", async () => {
    const server = createTlsServer(selfSigned("localhost"));
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    onTestFinished(() => void server.close());
    const { port } = server.address() as AddressInfo;
    await using proxy = await startProxy(port);
    useProxy({ HTTPS_PROXY: withLogin(proxy.url, "token") });
    const { get } = newPool();
    const failure = (timeoutMs?: number) =>
      get(`https://127.0.0.1:${port}/`, timeoutMs).catch((error) => error);
    proxy.refusals.push(403, 502);
    const errors = [await failure(), await failure(), await failure()];
    expect(errors.map(({ code }) => code)).toEqual([
      "MESH_PROXY_REFUSED",
      "MESH_PROXY_UNAVAILABLE",
      "DEPTH_ZERO_SELF_SIGNED_CERT",
    ]);
    expect(errors.map(isRetryableError)).toEqual([false, true, true]);
    expect(errors.map((cause) => wasNeverSent(new Error("", { cause })))).not.toContain(false);
    expect(proxy.seen[2]).toEqual({ line: `CONNECT 127.0.0.1:${port}`, login: basic("token:") });
    proxy.refusals.push(0);
    expect((await failure(100)).code).toBe("MESH_REMOTE_TIMEOUT");
  });

  test.each(["directly", "through a proxy"])(
    "speaks HTTP/1.1 %s to a server that prefers HTTP/2",
    async (way) => {
      const versions = [];
      const server = createSecureServer(
        { ...selfSigned("localhost"), allowHTTP1: true },
        (request, response) => {
          versions.push(request.httpVersion);
          response.end();
        },
      );
      await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
      onTestFinished(() => void server.close());
      const { port } = server.address() as AddressInfo;
      await using proxy = await startProxy(port);
      useProxy(way === "directly" ? {} : { HTTPS_PROXY: proxy.url });
      const pool = new HttpPool({ connections: 2, maxResponseBytes: 1000, insecure: true });
      await pool.send({
        method: "GET",
        url: `https://localhost:${port}/`,
        headers: {},
        timeoutMs: 20_000,
      });
      await pool.close();
      expect(versions).toEqual(["1.1"]);
      expect(proxy.seen).toHaveLength(way === "directly" ? 0 : 1);
    },
  );

  test("connects directly to hosts in NO_PROXY, and follows no redirect through a proxy", async () => {
    await using other = await startOtherSide((_, response) =>
      say(response, 307, {}, { location: "/next" }),
    );
    await using proxy = await startProxy(portOf(other.url));
    const { get } = newPool();
    useProxy({ HTTP_PROXY: proxy.url, no_proxy: "127.0.0.0/8" });
    await get(other.url);
    expect(proxy.seen).toHaveLength(0);
    useProxy({ HTTP_PROXY: proxy.url });
    expect((await get(other.url)).status).toBe(307);
    expect(proxy.seen).toHaveLength(1);
  });

  test("streams a fetch, limits it, and closes its connection when it is aborted or cancelled", async () => {
    let closed = 0;
    await using other = await startOtherSide(({ path }, response) => {
      if (path === "/long") return response.end(LONG_PAGE);
      response.on("close", () => closed++).writeHead(200, { "X-Id": "7" });
      return response.write("first");
    });
    const { pool } = newPool();
    for (const end of ["abort", "cancel"]) {
      const controller = new AbortController();
      const response = await pool.fetch(other.url, { signal: controller.signal });
      const reader = (response.body as ReadableStream).getReader();
      expect(response.headers.get("x-id")).toBe("7");
      expect(Buffer.from((await reader.read()).value).toString()).toBe("first");
      if (end === "cancel") await reader.cancel();
      else {
        controller.abort(new Error("enough"));
        await expect(reader.read()).rejects.toThrow("enough");
      }
    }
    await until("both connections are closed", () => closed === 2);
    const long = await pool.fetch(`${other.url}/long`);
    expect(isTooLong(await long.text().catch((error) => error))).toBe(true);
  });
});
