// Simulated devices. They follow the source of Tasmota and Zigbee2MQTT, and were not compared with hardware.
import { setTimeout as sleep } from "node:timers/promises";
import { connectAsync } from "mqtt";

const RETAINED = { retain: true, qos: 1 };

/** Connects with a last will. `announce` runs for each connection. */
async function connect(url, will, options, announce) {
  const all = { will: { ...will, ...RETAINED }, reconnectPeriod: 100, resubscribe: false };
  const client = await connectAsync(url, { ...all, ...options });
  client.on("error", () => {}).on("connect", () => announce(client).catch(() => {}));
  return client;
}

/** A Tasmota plug. It lists its `commands`, and publishes the objects of `noise` before each answer. */
export async function tasmotaPlug(url, key, options = {}) {
  const { relays = 1, setOption4 = false, subscribeAfterMs = 0, ...login } = options;
  const will = { topic: `tele/${key}/LWT`, payload: "Offline" };
  const announce = async (client) => {
    await client.publishAsync(will.topic, "Online", RETAINED);
    await sleep(subscribeAfterMs);
    await client.subscribeAsync(`cmnd/${key}/#`);
  };
  const client = await connect(url, will, login, announce);
  const stat = (level, value) => client.publish(`stat/${key}/${level}`, JSON.stringify(value));
  const result = (name, value) => stat(setOption4 ? name : "RESULT", value);
  const power = Array(relays).fill("OFF");
  const setPower = (relay, word) => {
    const name = relays === 1 ? "POWER" : `POWER${relay + 1}`;
    if (word === "TOGGLE") power[relay] = power[relay] === "ON" ? "OFF" : "ON";
    else if (word === "ON" || word === "OFF") power[relay] = word;
    plug.switchedMs = Date.now();
    result(name, { [name]: power[relay] });
    client.publish(`stat/${key}/${name}`, power[relay]);
  };
  const run = async (command, text) => {
    const [, name, index] = /^(.*?)(\d*)$/.exec(command.toUpperCase());
    if (name === "POWER" && index > relays) result(name, { Command: "Error" });
    else if (name === "POWER" && index === "0") for (const i of power.keys()) setPower(i, text);
    else if (name === "POWER") setPower((index || 1) - 1, text);
    else if (name === "STATE") result(name, { Uptime: "0T00:01:00", POWER: power[0] });
    else if (name === "STATUS") stat(`STATUS${text}`, { [text ? "StatusSNS" : "Status"]: {} });
    else if (name === "BACKLOG")
      for (const each of text.split(";"))
        await run(...each.trim().split(" ")).then(() => sleep(200));
    else result("COMMAND", { Command: "Unknown" });
  };
  const plug = { client, commands: [], noise: [], isSilent: false, switchedMs: 0 };
  client.on("message", (topic, payload) => {
    const command = topic.split("/").at(-1);
    plug.commands.push(`${command} ${payload}`);
    for (const each of plug.noise) result(Object.keys(each)[0], each);
    if (!plug.isSilent) run(command, `${payload}`.toUpperCase());
  });
  await announce(client);
  return Object.assign(plug, { press: () => setPower(0, "TOGGLE") });
}

const STATES = {
  light: { state: "OFF", brightness: 254 },
  lock: { state: "UNLOCK" },
  cover: { position: 0 },
  sensor: { temperature: 20 },
};

/** Zigbee2MQTT with devices of these types, by name. A device answers after `replyMs`, and sends a report before that. */
export async function zigbeeBridge(url, types, { hasAvailability = false, startMs = 0 } = {}) {
  const devices = Object.entries(types).map(([name, type], i) => {
    return { name, type, id: `0x${`${i + 1}`.padStart(16, 0)}`, state: { ...STATES[type] } };
  });
  const named = (wanted) => devices.find(({ name }) => name === wanted);
  const publish = (topic, value, options) =>
    client
      .publishAsync(`zigbee2mqtt/${topic}`, value && JSON.stringify(value), options)
      .catch(() => {});
  const report = (name, change) => publish(name, Object.assign(named(name).state, change));
  const setAvailability = (name, value) =>
    hasAvailability && publish(`${name}/availability`, value, RETAINED);
  const publishList = () => {
    const list = devices.map(({ name, type, id }) => ({
      friendly_name: name,
      ieee_address: id,
      definition: {
        model: "M1",
        vendor: "Acme",
        exposes: [{ type: STATES[type].temperature ? "numeric" : type }],
      },
    }));
    return publish(
      "bridge/devices",
      [{ friendly_name: "Coordinator", type: "Coordinator" }, ...list],
      RETAINED,
    );
  };
  const announce = async () => {
    await publish("bridge/state", { state: "online" }, RETAINED);
    await publishList();
    await sleep(startMs);
    await client.subscribeAsync("zigbee2mqtt/#");
    for (const { name } of devices) await setAvailability(name, { state: "online" });
    for (const { name } of devices) await report(name, {});
  };
  const will = { topic: "zigbee2mqtt/bridge/state", payload: '{"state":"offline"}' };
  const client = await connect(url, will, {}, announce);
  client.on("message", async (topic, payload) => {
    const [, name, verb] = /^zigbee2mqtt\/(.+)\/([gs]et)$/.exec(topic) ?? [];
    if (named(name) === undefined) return;
    const { transition: _, ...asked } = JSON.parse(payload);
    bridge.commands.push(`${name} ${payload}`);
    const unknown = Object.keys(asked).find((field) => !(field in named(name).state));
    const message = `No converter available for '${unknown}' on '${name}': (${asked[unknown]})`;
    if (unknown !== undefined) return publish("bridge/logging", { level: "error", message });
    report(name, { linkquality: bridge.commands.length });
    await sleep(bridge.replyMs);
    report(name, verb === "set" ? asked : {});
  });
  const rename = async (from, to) => {
    named(from).name = to;
    await publish(from, "", RETAINED);
    await setAvailability(from, "");
    await setAvailability(to, { state: "online" });
    await publishList();
    await report(to, {});
  };
  const bridge = { client, commands: [], replyMs: 20, report, rename };
  await announce();
  return bridge;
}
