// The manual's recipe for subscriptions, with a real Mosquitto.
import { symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, vi } from "vitest";
import { createMesh, until } from "../support/mesh.ts";
import { mqttClient, startMosquitto } from "../support/mosquitto.ts";
import { testWith } from "../support/programs.ts";
import { projectWith, ROOT } from "../support/project.ts";
import { fileOf } from "../support/snippets.ts";

const test = testWith("mosquitto");

test("each message arrives once through a back-off, a reload and rollbacks", async () => {
  const source = fileOf("docs/platforms.md", "gateway.js").text.replace(
    "ctx.emit(",
    `if (text === "crash") throw new Error("crashed"); ctx.emit(`,
  );
  const neighbour = (restore: string): string =>
    `export const other = { init: () => ({}), receive() {}, snapshot: () => 0, restore() { ${restore} } };`;
  const good = source + neighbour("return {}");
  const { directory } = projectWith({
    "broker.js": fileOf("docs/platforms.md", "broker.js").text,
    "gateway.js": good,
  });
  symlinkSync(join(ROOT, "node_modules/mqtt"), join(directory, "node_modules/mqtt"));
  const { url } = await startMosquitto(directory);
  vi.stubEnv("MQTT_URL", url);
  onTestFinished(() => void vi.unstubAllEnvs());
  const publisher = await mqttClient(url);
  await publisher.publishAsync("home/t", "0", { qos: 1, retain: true });
  const agent = join(directory, "gateway.js");
  const mesh = await createMesh({
    agent,
    tree: { home: { agents: { gateway: 1, other: 1 } } },
    supervision: { backoff: { firstMs: 500 } },
    log: "silent",
  });
  onTestFinished(() => mesh.stop());
  const seen: number[] = [];
  mesh.on("emit", ({ value }) => seen.push(Number(value.text)));
  await until("it has subscribed", () => seen.length > 0);
  let sent = 1;
  const timer = setInterval(() => publisher.publish("home/t", String(sent++), { qos: 1 }), 10);
  onTestFinished(() => clearInterval(timer));
  const flows = (count = sent + 10) => until("messages arrive", () => seen.length > count);
  const reload = async (text: string, windowMs = 300) => {
    writeFileSync(agent, text);
    return (await mesh.reload(undefined, { windowMs }))[0].outcome;
  };

  for (const crashes of [1, 2]) {
    mesh.tell("home/gateway", "crash");
    await until("it crashes", () => mesh.incidents().length >= crashes);
    await flows();
  }
  expect(mesh.incidents().some(({ delayMs }) => delayMs > 0)).toBe(true);
  expect(await reload(good)).toBe("reloaded");
  await flows();
  expect(await reload(source + neighbour("throw new Error('no')"))).toBe("reverted");
  await flows();
  const failing = reload(good.replace("{ text,", "{ text, isNew: true,"), 600_000);
  await new Promise((resolve) => mesh.on("emit", ({ value }) => value.isNew && resolve(value)));
  mesh.tell("home/gateway", "crash");
  expect(await failing).toBe("reverted");
  await flows();

  clearInterval(timer);
  await flows(sent - 1);
  expect(seen).toEqual(Array.from({ length: sent }, (_, n) => n));
});
