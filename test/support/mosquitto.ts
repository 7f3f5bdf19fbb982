// A Mosquitto broker on loopback, and devices that behave as the manuals of Tasmota and Zigbee2MQTT describe.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, writeFileSync } from "node:fs";
import { userInfo } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { freePort } from "../../bench/harness/nats-server.ts";

export const MOSQUITTO = existsSync("/usr/sbin/mosquitto") ? "/usr/sbin/mosquitto" : "mosquitto";

export const TASMOTA = {
  presence: { topic: "tele/{key}/LWT", online: "Online" },
  command: "cmnd/{key}/{action}",
  reply: "stat/{key}/RESULT",
  telemetry: "tele/{key}/SENSOR",
};

/** Starts a broker until the test ends. With `secure: { cert, key, username, password }`, it needs TLS and a login. */
export async function startMosquitto(directory, secure = undefined) {
  const port = await freePort();
  const file = (name, text) => {
    writeFileSync(join(directory, name), text, { mode: 0o600 });
    return join(directory, name);
  };
  const lines = [
    `user ${userInfo().username}`,
    "set_tcp_nodelay true",
    `listener ${port} 127.0.0.1`,
  ];
  if (secure === undefined) lines.push("allow_anonymous true");
  else {
    const users = file("users", `${secure.username}:${secure.password}\n`);
    execFileSync("mosquitto_passwd", ["-U", users]);
    lines.push(
      `certfile ${file("cert.pem", secure.cert)}`,
      `keyfile ${file("key.pem", secure.key)}`,
    );
    lines.push(`password_file ${users}`);
  }
  const config = file("mosquitto.conf", `${lines.join("\n")}\n`);
  let kill: () => Promise<unknown>;
  const start = () => {
    const child = spawn(MOSQUITTO, ["-c", config]);
    const ended = once(child, "close");
    let said = "";
    kill = async () => child.kill("SIGKILL") && ended;
    return new Promise((resolve, reject) => {
      child.stderr.on("data", (text) => {
        said += text;
        if (said.includes(" running")) resolve(undefined);
      });
      ended.then(() => reject(new Error(said)), reject);
    });
  };
  onTestFinished(() => kill());
  await start();
  const url = secure ? `mqtts://localhost:${port}` : `mqtt://127.0.0.1:${port}`;
  return { url, port, start, kill: () => kill() };
}

/** A client that ends with the test. */
export async function mqttClient(url, options = {}) {
  const { connectAsync } = await import("mqtt");
  const client = await connectAsync(url, { reconnectPeriod: 100, resubscribe: false, ...options });
  onTestFinished(() => client.endAsync(true));
  return client.on("error", () => {});
}

/** A plug that lists its `commands`. Before each reply it publishes those of `noise`. */
export async function tasmotaPlug(url, key, options = {}) {
  const will = { topic: `tele/${key}/LWT`, payload: "Offline", retain: true };
  const client = await mqttClient(url, { will, ...options });
  const plug = { client, commands: [], noise: [], isSilent: false, power: "OFF", switchedMs: 0 };
  client.on("message", (topic, payload) => {
    const action = topic.split("/").slice(2).join("/");
    const isPower = action.toUpperCase() === "POWER";
    plug.commands.push(`${action} ${payload}`);
    plug.switchedMs = Date.now();
    if (isPower && payload.length > 0) plug.power = `${payload}`;
    const reply = isPower ? { POWER: plug.power } : { Command: "Unknown" };
    for (const each of plug.isSilent ? plug.noise : [...plug.noise, reply])
      client.publish(`stat/${key}/RESULT`, JSON.stringify(each));
  });
  const announce = async () => {
    await client.subscribeAsync(`cmnd/${key}/#`);
    await client.publishAsync(will.topic, "Online", { retain: true, qos: 1 });
  };
  client.on("connect", () => announce().catch(() => {}));
  await announce();
  return plug;
}
