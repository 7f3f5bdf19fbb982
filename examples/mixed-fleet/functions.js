// Edge and serverless functions behind one HTTP server, whose clock is 200 ms ahead of the mesh's.
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

const now = () => Date.now() + 200;
/** By idempotency key: when the function has acted. A repeated request must not act again. */
const acts = new Map();

function actAt(id, arrivalMs = 0) {
  if (!acts.has(id)) acts.set(id, sleep(Math.max(0, arrivalMs - now())).then(now));
  return acts.get(id);
}

/** An edge function keeps running after its answer. It says READY at once, and reports its act when it is asked. */
async function edge({ id, operation, actOf }) {
  if (actOf !== undefined) return { actedMs: await acts.get(actOf) };
  await sleep(10); // its preparation
  actAt(id, operation?.arrivalMs);
  return { reportsAct: true };
}

/** A serverless function ends with its answer. So it waits for T, acts, and answers then. */
async function serverless({ id, operation }) {
  await sleep(50); // its preparation
  const readyMs = now();
  return { readyMs, actedMs: await actAt(id, operation?.arrivalMs) };
}

const server = createServer(async (request, response) => {
  const receivedMs = now();
  const body = await text(request);
  const handler = request.url.startsWith("/edge/") ? edge : serverless;
  // A probe has no body. From the two stamps, the mesh measures the link and this clock.
  const report = body === "" ? {} : await handler(JSON.parse(body));
  response.setHeader("content-type", "application/json");
  response.end(JSON.stringify({ state: 1, ...report, receivedMs, answeredMs: now() }));
});
server.listen(0, "127.0.0.1", () => process.send(`http://127.0.0.1:${server.address().port}`));
process.on("disconnect", () => process.exit());
