// Mock HTTP services that know nothing of the mesh. Each has its own speed, and some have a fault.
import { once } from "node:events";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";

/** How long an outage lasts, and the time between two, ms. */
const OUTAGE_MS = 30_000;
/** The time for a request's work, by the first word of a service's name, ms. */
const WORK_MS = { cache: 1, crawler: 300, search: 2000, sensor: 40, vision: 150 };

/** Every second half-minute is an outage. */
const isOutage = () => Math.floor(performance.now() / OUTAGE_MS) % 2 === 1;
let hasHung = false;
/** The mocks that run, by name. */
const servers = new Map();

/** The status of a service's answer; undefined if it never answers. */
function statusOf(name, { method, url }) {
  // Its proxy runs, but the container behind that does not.
  if (name === "legacy") return 502;
  if (name === "billing" && isOutage()) return 503;
  if (name === "mail" && isOutage()) return undefined;
  // The first image hangs its service, which still answers probes.
  if (method === "POST" && url === "/classify" && !hasHung) {
    hasHung = true;
    return undefined;
  }
  return 200;
}

/** Starts the mock of a service at its URL. `place` makes its link longer or shorter, from 2 to 60 ms each way. */
export async function startService(name, url, place) {
  const linkMs = 2 + ((place * 37) % 59);
  const workMs = WORK_MS[name.split("-")[0]] ?? 10;
  const server = createServer(async (request, response) => {
    request.resume();
    await sleep(2 * linkMs + (request.method === "POST" ? workMs : 0));
    const status = statusOf(name, request);
    if (status === undefined) return;
    response.writeHead(status, { "content-type": "application/json" });
    response.end(JSON.stringify({ ok: status === 200 }));
  });
  const { hostname, port } = new URL(url);
  await once(server.listen(Number(port), hostname), "listening");
  servers.set(name, server);
}

/** Closes a mock's port, as the death of its process would. */
export function killService(name) {
  servers.get(name)?.close().closeAllConnections();
  servers.delete(name);
}

/** Whether a service has been given the request on which it hangs. */
export function isOneStuck() {
  return hasHung;
}
