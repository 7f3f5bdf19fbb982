// A Mosquitto broker on loopback, and the simulated devices of examples/home.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, writeFileSync } from "node:fs";
import { userInfo } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { freePort } from "./nats-server.ts";

export const MOSQUITTO = existsSync("/usr/sbin/mosquitto") ? "/usr/sbin/mosquitto" : "mosquitto";

/** The topics that programs wrote before the option `firmware`. */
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

/** Starts a device of examples/home, which ends with the test. */
async function simulated(name, args) {
  const device = await (await import("../../examples/home/devices.js"))[name](...args);
  onTestFinished(() => device.client.endAsync(true));
  return device;
}

export const tasmotaPlug = (...args) => simulated("tasmotaPlug", args);
export const zigbeeBridge = (...args) => simulated("zigbeeBridge", args);
