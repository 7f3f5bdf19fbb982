// The town of docs/fixed-agents.md, with 2,000 lamps and a real Mosquitto.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { commandLine } from "../support/embedded.ts";
import { mqttClient, startMosquitto } from "../support/mosquitto.ts";
import { testWith } from "../support/programs.ts";
import { projectWith, ROOT } from "../support/project.ts";
import { fileOf } from "../support/snippets.ts";
import { until } from "../support/waiting.ts";

const test = testWith("mosquitto");
const lamp = fileOf("docs/fixed-agents.md", "lamp.js");
const town = fileOf("docs/fixed-agents.md", "town.js");
const PATIENCE_MS = 60_000;

const cabinets = Object.fromEntries(
  Array.from({ length: 50 }, (_, cabinet) => [
    `cab${String(cabinet).padStart(2, "0")}`,
    Array.from({ length: 40 }, (_, nth) => `p${40 * cabinet + nth}`),
  ]),
);

async function start(directory, url) {
  const child = spawn(process.execPath, [town.name], { cwd: directory, env: { MQTT_URL: url } });
  onTestFinished(() => void child.kill("SIGKILL"));
  const ended = once(child, "close");
  let output = "";
  for (const stream of [child.stdout, child.stderr])
    stream.on("data", (chunk) => (output += chunk));
  const shows = (text) => until(text, () => output.includes(text), PATIENCE_MS);
  await shows(" lamps\n");
  return { shows, stop: () => child.kill("SIGTERM") && ended };
}

test("reports reach their lamps, outlast a new key, and the schedule reaches the broker", async () => {
  const { directory } = projectWith({
    [lamp.name]: lamp.text,
    [town.name]: town.text,
    "cabinets.json": JSON.stringify(cabinets),
  });
  symlinkSync(join(ROOT, "node_modules/mqtt"), join(directory, "node_modules/mqtt"));
  const page = async (line) => (await commandLine(join(directory, "town-data"), line)).stdout;
  const { url } = await startMosquitto(directory);
  const field = await mqttClient(url);

  const first = await start(directory, url);
  await first.shows("2000 lamps");
  expect(await page("operations")).toMatch(/lights@\S+T(06|18):00:00/);
  await field.publishAsync("town/cab07/lamp-p1/watts", "1", { qos: 1 });
  await field.publishAsync("town/cab07/lamp-p290/watts", "42", { qos: 1 });
  await first.shows('no actor "cab07/lamp-p1"');
  const hasReport = async () => (await page("ask cab07/lamp-p290 {}")).includes('"watts": 42');
  await until("the report", hasReport, PATIENCE_MS);
  expect(await first.stop()).toEqual([0, null]);

  // The next release has one more lamp, and does not wait for the evening.
  writeFileSync(
    join(directory, "cabinets.json"),
    JSON.stringify({ ...cabinets, cab07: ["new", ...cabinets.cab07] }),
  );
  writeFileSync(join(directory, town.name), town.text.replace("0 6,18 * * *", "*/10 * * * * *"));
  const levels = new Map();
  field.on("message", (topic, body) => levels.set(topic, String(body)));
  await field.subscribeAsync("town/+/+/level");
  const second = await start(directory, url);
  await until("each lamp's level", () => levels.size === 2001, PATIENCE_MS);
  expect(levels.get("town/cab07/lamp-new/level")).toMatch(/^(0|100)$/);
  expect(await hasReport()).toBe(true);
  expect(await second.stop()).toEqual([0, null]);
}, 240_000);
