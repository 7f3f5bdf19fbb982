// A mesh's clients over real sockets on loopback.
import { once } from "node:events";
import { createServer } from "node:http";
import { onTestFinished } from "vitest";
import { connectMesh } from "../../dist/features/client/node.js";
import { attachMesh } from "../../dist/index.js";

export const CLIENT_KINDS = new URL("../agents/client-kinds.mjs", import.meta.url);

/** Any token but "wrong" is a user's id, and `sweep` is forbidden. */
export const POLICY = {
  authenticate: ({ token }) => token && token !== "wrong" && { id: token },
  allow: ({ action }) => action !== "sweep",
};

/** Connects a client, which is closed after the test. */
export async function connectTo(url, options = {}) {
  const client = await connectMesh({ url, token: "ada", onStatus() {}, ...options });
  onTestFinished(() => client.close());
  return client;
}

/** Attaches a mesh to a new server, whose application answers "app" to everything. */
export async function serve(mesh, options = {}) {
  const server = createServer((_, response) => response.end("app"));
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  const clients = await attachMesh(mesh, server, { ...POLICY, ...options });
  onTestFinished(() => clients.close());
  const { port } = server.address();
  const url = `http://127.0.0.1:${port}/mesh`;
  return { server, clients, port, url, connect: (more = {}) => connectTo(url, more) };
}
