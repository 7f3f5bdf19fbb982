// Runs a home of simulated devices. Requires Mosquitto and `npm install mqtt`.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { setTimeout } from "node:timers/promises";
import { createMesh } from "mesh-30k";
import { tasmotaPlug, zigbeeBridge } from "./devices.js";

// For your own home, replace this block with the URL of your broker.
const { url, broker } = await startBroker();
const plugs = [await tasmotaPlug(url, "tv"), await tasmotaPlug(url, "kettle")];
const bridge = await zigbeeBridge(url, {
  "hall/ceiling": "light",
  sofa: "light",
  thermometer: "sensor",
});

const mesh = await createMesh({
  kinds: new URL("./kinds.js", import.meta.url),
  remoteKinds: {
    plug: { twin: "plugTwin", mqtt: { url, firmware: "tasmota" } },
    zigbee: { twin: "zigbeeTwin", mqtt: { url, firmware: "zigbee2mqtt" } },
  },
  log: "silent",
});
const twinSays = async (kind, key, field, value) => {
  while ((await mesh.get(kind, key).status()).reported[field] !== value) await setTimeout(10);
  console.log(`the twin of ${key} has ${field} ${value}`);
};

plugs[0].press();
await twinSays("plugTwin", "tv", "POWER", "ON");
bridge.report("thermometer", { temperature: 21.5 });
await twinSays("zigbeeTwin", "thermometer", "temperature", 21.5);

const switched = await mesh.get("home", "main").evening(new Date(Date.now() + 3000));
console.log(`evening: ${switched.join(", ")}`);
await twinSays("zigbeeTwin", "sofa", "brightness", 60);

await mesh.stop();
for (const { client } of [...plugs, bridge]) client.end(true);
broker.kill();

/** Without a configuration file, Mosquitto listens only on loopback. */
async function startBroker() {
  const probe = createServer().listen(0, "127.0.0.1");
  await once(probe, "listening");
  const { port } = probe.address();
  await once(probe.close(), "close");
  const env = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin:/usr/local/sbin` };
  const broker = spawn("mosquitto", ["-p", port], { env });
  process.on("exit", () => broker.kill());
  await new Promise((resolve, reject) => {
    broker.on("error", (cause) => reject(new Error("install Mosquitto first", { cause })));
    broker.on("exit", (code) => reject(new Error(`Mosquitto exited with ${code}`)));
    broker.stderr.on("data", (text) => text.includes(" running") && resolve());
  });
  return { url: `mqtt://127.0.0.1:${port}`, broker };
}
