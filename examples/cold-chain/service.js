// The cold chain as a service: an HTTP front for sites, sensors and readings, and alarms to a webhook.
import { once } from "node:events";
import { createServer } from "node:http";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { createMesh, refuse } from "mesh-30k";

const MAX_BODY_BYTES = 4096;
const STATUS_OF_CODE = {
  BAD_REQUEST: 400,
  MESH_INVALID_OPTION: 400,
  MESH_UNKNOWN_ACTOR: 404,
  MESH_KEY_TAKEN: 409,
  MESH_NO_ROOM: 409,
};

/** Starts the mesh and its front, which has no login and so listens on loopback. Returns the front's `url`, and `stop`. */
export async function startService({ dataDir, webhookUrl, port = 0, silentMs = 600_000 }) {
  const mesh = await createMesh({
    agent: new URL("./agents.js", import.meta.url),
    tree: { site: { max: 120, agents: { hub: 1, sensor: { max: 250 } } } },
    dataDir,
    logFile: join(dataDir, "mesh.log"),
  });

  // The mesh keeps each alarm, and retries it in order, until this promise has resolved.
  mesh.on("emit", async ({ value }) => {
    const signal = AbortSignal.timeout(10_000);
    const response = await fetch(webhookUrl, {
      method: "POST",
      body: JSON.stringify(value),
      signal,
    });
    if (response.status === 400) throw refuse("INVALID", await response.text());
    if (!response.ok) throw new Error(`the webhook answered ${response.status}`);
  });

  const routes = [
    ["PUT", "/sites/:site", ({ site }, { address }) => mesh.add("site", site, { address })],
    ["DELETE", "/sites/:site", ({ site }) => mesh.remove(`site-${site}`)],
    [
      "PUT",
      "/sites/:site/sensors/:serial",
      ({ site, serial }, body) =>
        mesh.add(`site-${site}/sensor`, serial, { limit: numberIn(body, "limit"), silentMs }),
    ],
    ["DELETE", "/sensors/:serial", ({ serial }) => mesh.remove(`sensor-${serial}`)],
    [
      "POST",
      "/sensors/:serial/readings",
      async ({ serial }, body) => {
        const reading = { type: "reading", celsius: numberIn(body, "celsius") };
        const status = await mesh.tell(`sensor-${serial}`, reading, { durable: true });
        if (status !== "accepted") throw new Error(`the reading was ${status}`);
        return status;
      },
    ],
    [
      "GET",
      "/sensors/:serial",
      async ({ serial }) => {
        const answer = await mesh.ask(`sensor-${serial}`, { type: "report" });
        if (answer.state !== 1) throw new Error("the sensor has not answered");
        return answer.value;
      },
    ],
  ].map(([method, pathname, handle]) => ({
    method,
    pattern: new URLPattern({ pathname }),
    handle,
  }));

  const server = createServer(async (request, response) => {
    const [status, result] = await answerTo(request, routes).catch((error) => [
      STATUS_OF_CODE[error.code] ?? 503,
      { error: error.message },
    ]);
    response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(result));
  });
  await once(server.listen(port, "127.0.0.1"), "listening");
  return {
    url: `http://127.0.0.1:${server.address().port}`,
    async stop() {
      await server[Symbol.asyncDispose]();
      await mesh.stop();
    },
  };
}

async function answerTo(request, routes) {
  const [pathname] = request.url.split("?");
  for (const { method, pattern, handle } of routes) {
    const match = method === request.method && pattern.exec({ pathname });
    if (match) return [200, await handle(match.pathname.groups, await bodyOf(request))];
  }
  return [404, { error: "no such route" }];
}

async function bodyOf(request) {
  if (request.method === "GET" || request.method === "DELETE") return {};
  if (!(Number(request.headers["content-length"]) <= MAX_BODY_BYTES))
    throw badRequest(`body: expected a content-length of at most ${MAX_BODY_BYTES} bytes`);
  const body = await json(request).catch((error) => Promise.reject(badRequest(error.message)));
  if (typeof body !== "object" || body === null) throw badRequest("body: expected a JSON object");
  return body;
}

function numberIn(body, field) {
  if (Number.isFinite(body[field])) return body[field];
  throw badRequest(`${field}: expected a number, got ${JSON.stringify(body[field])}`);
}

function badRequest(message) {
  return Object.assign(new Error(message), { code: "BAD_REQUEST" });
}
