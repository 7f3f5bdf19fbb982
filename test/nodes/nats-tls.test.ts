// A tls:// URL against mock servers without TLS: they must receive nothing.
import { once } from "node:events";
import { createServer } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { connectNats } from "../../base/platform/nats-transport.ts";

async function plainServer(info = {}) {
  const seen = { connections: 0, closed: 0, text: "" };
  const server = createServer((socket) => {
    seen.connections++;
    socket.write(`INFO ${JSON.stringify({ version: "2.11.0", proto: 1, ...info })}\r\n`);
    socket.on("data", (bytes) => {
      seen.text += bytes;
      socket.end("-ERR 'Authorization Violation'\r\n");
    });
    socket.on("error", () => {}).on("close", () => seen.closed++);
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => void server.close());
  return { host: `127.0.0.1:${server.address().port}`, seen };
}

async function heardBy({ seen }, servers) {
  await expect(connectNats("nodes", "", servers, {}, { timeout: 20_000 })).rejects.toThrow();
  await expect.poll(() => seen.connections > 0 && seen.closed === seen.connections).toBe(true);
  return seen.text;
}

test.each([
  ["tls://ann:secret@HOST"],
  ["TLS://ann:secret@HOST"],
  [" tls://ann:secret@HOST "],
  ["nats://HOST", "Tls://ann:secret@HOST"],
])("nothing is sent to a server without TLS: %s", async (...urls) => {
  const server = await plainServer();
  const servers = urls.map((url) => url.replace("HOST", server.host));
  expect(await heardBy(server, servers)).toBe("");
});

test.each([{ tls_available: 1 }, { tls_available: "yes" }, { tls_required: 1 }])(
  "a greeting that only seems to offer TLS gets no login: %j",
  async (info) => {
    const server = await plainServer(info);
    expect(await heardBy(server, [`tls://ann:secret@${server.host}`])).not.toContain("CONNECT");
  },
);

test("a nats:// URL logs in without TLS", async () => {
  const server = await plainServer();
  expect(await heardBy(server, [`nats://ann:secret@${server.host}`])).toContain('"pass":"secret"');
});
