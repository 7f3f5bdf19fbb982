// Sensors join and leave a running service. One gets warm, one falls silent, and the webhook is down for the first alarm.
// Run it from a clone after `npm ci`: node examples/cold-chain/main.js
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempDisposableSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { startService } from "./service.js";

let isDown = true;
const webhook = createServer(async (request, response) => {
  const { sensor, status, address } = await json(request);
  console.log(isDown ? "the webhook is down" : `alarm: ${sensor} at ${address} is ${status}`);
  const event = isDown ? "refused" : `${sensor} ${status}`;
  response.writeHead(isDown ? 503 : 204).end(() => webhook.emit(event));
  isDown = false;
});
await once(webhook.listen(0, "127.0.0.1"), "listening");

using directory = mkdtempDisposableSync(join(tmpdir(), "cold-chain-"));
const options = {
  dataDir: directory.path,
  webhookUrl: `http://127.0.0.1:${webhook.address().port}/`,
};
let service = await startService(options);

async function call(method, path, body) {
  const response = await fetch(service.url + path, { method, body: body && JSON.stringify(body) });
  const result = await response.json();
  console.log(method, path, response.status, JSON.stringify(result));
  return { status: response.status, result };
}

await call("PUT", "/sites/oslo", { address: "Dock 4" });
await call("PUT", "/sites/oslo/sensors/SN7", { limit: 8 });
const warm = once(webhook, "site-oslo/sensor-SN7 warm");
for (const celsius of [9, 10, 11]) await call("POST", "/sensors/SN7/readings", { celsius });
await warm;

console.log("the service restarts, and gives new sensors one second of silence");
await service.stop();
service = await startService({ ...options, silentMs: 1000 });
assert.deepEqual((await call("GET", "/sensors/SN7")).result.window, [9, 10, 11]);
const silent = once(webhook, "site-oslo/sensor-SN8 silent");
await call("PUT", "/sites/oslo/sensors/SN8", { limit: 8 });
await silent;

await call("DELETE", "/sensors/SN8");
assert.equal((await call("POST", "/sensors/SN8/readings", { celsius: 4 })).status, 404);
await service.stop();
webhook.close();
