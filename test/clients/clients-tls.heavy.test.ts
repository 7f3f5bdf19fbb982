// `connectMesh` over TLS, to an application's server and to `start`.

import { once } from "node:events";
import { chmodSync, readFileSync } from "node:fs";
import http2 from "node:http2";
import { createServer, request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { attachMesh } from "../../dist/index.js";
import { selfSigned } from "../support/certificate.ts";
import { startNamed } from "../support/named.ts";
import { Program } from "../support/program.ts";
import { projectWith } from "../support/project.ts";
import { CLIENT_KINDS, connectTo, POLICY } from "../support/served-clients.ts";

const tls = selfSigned("localhost");
const ca = tls.cert;

async function serveTls() {
  const mesh = await startNamed({ kinds: CLIENT_KINDS, workers: 1 });
  onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
  const server = createServer(tls, (_, response) => response.end("app"));
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  await attachMesh(mesh, server, POLICY);
  return { server, port: server.address().port };
}

test("calls and events pass an https server, also after a lost connection", async () => {
  const { server, port } = await serveTls();
  const accepted = once(server, "secureConnection");
  const client = await connectTo(`https://localhost:${port}`, { ca });
  const heard = [];
  await client.subscribe("room", "a", { line: (line) => heard.push(line) });
  // Longer than a TLS record.
  const long = "x".repeat(40_000);
  expect(await client.get("room", "a").say(long)).toBe(1);
  (await accepted)[0].destroy();
  expect(await client.get("room", "a").say("again")).toBe(2);
  await expect.poll(() => heard, { timeout: 20_000 }).toEqual([long, "again"]);
});

test("POST and the application's routes work over TLS, also with an offer to upgrade", async () => {
  const { port } = await serveTls();
  const post = async (path, more) => {
    const headers = { authorization: "Bearer ada", "content-type": "application/json", ...more };
    const sent = request(`https://localhost:${port}${path}`, { method: "POST", ca, headers });
    return text((await once(sent.end('["hi"]'), "response"))[0]);
  };
  for (const [i, headers] of [{}, { connection: "upgrade", upgrade: "h2c" }].entries()) {
    expect(await post("/mesh/room/a/say", headers)).toBe(`${i + 1}`);
    expect(await post("/other", headers)).toBe("app");
  }
});

test("an HTTP/2 server with allowHTTP1 serves WebSockets, and POST over both versions", async () => {
  await using mesh = await startNamed({ kinds: CLIENT_KINDS, workers: 1 });
  const server = http2.createSecureServer({ ...tls, allowHTTP1: true }, (_, response) =>
    response.end("app"),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  await attachMesh(mesh, server, POLICY);
  const origin = `https://localhost:${server.address().port}`;
  const session = http2.connect(origin, { ca });
  onTestFinished(() => void [session.destroy(), server.close()]);
  const headers = { authorization: "Bearer ada", origin };
  const post = (path) =>
    text(session.request({ ":method": "POST", ":path": path, ...headers }).end('["hi"]'));
  expect(await (await connectTo(origin, { ca })).get("room", "a").say("hi")).toBe(1);
  expect([await post("/mesh/room/a/say"), await post("/other")]).toEqual(["2", "app"]);
  const old = request(`${origin}/mesh/room/a/say`, { method: "POST", ca, headers, agent: false });
  expect(await text((await once(old.end('["hi"]'), "response"))[0])).toBe("3");
});

test("a certificate that is not trusted, or is for another host, is refused with the reason", async () => {
  const { port } = await serveTls();
  await Promise.all([
    expect(connectTo(`wss://localhost:${port}`)).rejects.toThrow(/self.signed.*option `ca`/),
    expect(connectTo(`wss://127.0.0.1:${port}`, { ca })).rejects.toThrow(/does not match/),
  ]);
});

test.each(["--no-http", "--http 0"])("start %s serves clients with a certificate", async (http) => {
  const { directory } = projectWith(tls);
  chmodSync(join(directory, "key"), 0o600);
  const flags = `--clients 0 --tls-cert cert --tls-key key --workers 1 ${http}`.split(" ");
  const program = new Program(directory, [
    "start",
    "--kinds",
    fileURLToPath(CLIENT_KINDS),
    ...flags,
  ]);
  onTestFinished(async () => void (program.child.kill("SIGKILL") && (await program.ended)));
  const [, port] = await program.says(/wss:\S+:(\d+)\/mesh/);
  const token = readFileSync(join(directory, ".mesh-30k/client.token"), "utf8");
  const client = await connectTo(`wss://localhost:${port}`, { token, ca: Buffer.from(ca) });
  expect(await client.get("room", "a").say("hi")).toBe(1);
  const old = request(`https://localhost:${port}/mesh/client.js`, { ca, maxVersion: "TLSv1.2" });
  expect(await text((await once(old.end(), "response"))[0])).toContain("connectMesh");
  program.child.stdin.end();
  expect((await program.ended).code).toBe(0);
});
