// Which messages answer a command, and what a rename does to tags.
import { expect, test } from "vitest";
import { customTopics } from "./custom-topics.ts";
import { firmwareOf } from "./options.ts";
import { followRenames } from "./renames.ts";
import { tasmota } from "./tasmota.ts";
import { typeOf } from "./zigbee-exposes.ts";
import { zigbee2mqtt } from "./zigbee2mqtt.ts";

/** `prompt` and `late` end the command, and only the first measures the network. `maybe` waits for a better answer. */
function verdictsOf(firmware, action, argument, replies, before = undefined) {
  const exchange = firmware.exchange({ key: "a", action, argument });
  if (exchange.silentMs !== undefined) return "silent";
  const verdicts = replies.map((reply) => {
    const answer = exchange.read(reply, before);
    if (answer === undefined) return "no";
    return answer.error ? "error" : answer.waitMs ? "maybe" : answer.isPrompt ? "prompt" : "late";
  });
  return verdicts.join(" ");
}

const [ON, OFF] = [{ POWER: "ON" }, { POWER: "OFF" }];

test.each([
  ["Power", "TOGGLE", [{ POWER2: "ON" }, { POWER1: "ON" }], "no prompt"],
  ["POWER1", 1, [{ POWER11: "ON" }, OFF, ON], "no no prompt"],
  ["Power0", "off", [ON, { POWER1: "OFF" }, { POWER2: "OFF" }], "no maybe maybe"],
  ["Power9", "ON", [{ Command: "Error" }], "error"],
  ["Dimmer", 50, [ON, { ...ON, Dimmer: 50 }], "no prompt"],
  ["Dimmer", 50, [{ Dimmer: "Error" }], "error"],
  ["State", undefined, [ON, { Uptime: "0T00:00:09", ...ON }], "no prompt"],
  ["Status", 8, [ON, ["STATUS", {}], ["STATUS8", {}]], "no no prompt"],
  ["Status", 0, [["STATUS", {}], ON, ["STATUS1", {}]], "maybe no maybe"],
  ["Template", "", [{ Button1: {} }, ["STATUS2", {}], { NAME: "Plug" }], "no no maybe"],
  ["Backlog", "Power ON; Dimmer 5; Delay 99; Power OFF", [ON, { Dimmer: 5 }], "no late"],
  ["Backlog", "Power ON; Powr", [ON, { Command: "Unknown" }], "no error"],
  ["Backlog", "Backlog Power ON; Reset 1", [ON], "late"],
  ["TimedPower", 500, [OFF, ON], "no prompt"],
  ["TimedPower2", "500, off", [{ POWER2: "ON" }, OFF, { POWER2: "OFF" }], "no no prompt"],
  ["TimedPower", undefined, [ON, { TimedPower: "Empty" }], "no prompt"],
  ["Json", { Power: ["ON", 0], Dimmer: 5 }, [ON, { POWER2: "OFF" }, { Dimmer: 5 }], "no no late"],
  ["Json", "nonsense", [{ Json: "Empty" }], "prompt"],
  ["ShutterClose", undefined, [ON, { Shutter1: {} }], "no maybe"],
  ["ShutterPosition2", 50, [{ Shutter1: {} }, { Shutter2: {} }], "no maybe"],
  ["ShutterOpen1", "", [{ Shutter1: {} }, { ShutterOpen1: "Locked" }], "maybe error"],
  ["Restart", 99, [], "silent"],
  ["Backlog2", "Power ON", [], "silent"],
])("Tasmota's %s %s", (action, argument, messages, expected) => {
  const replies = messages.map((each) => {
    const [level, value] = Array.isArray(each) ? each : ["RESULT", each];
    return { level, value };
  });
  expect(verdictsOf(tasmota({}), action, argument, replies)).toBe(expected);
});

const BULB = { state: "OFF", brightness: 10, color_temp: 454, color: { x: 0.3, y: 0.3 } };

test.each([
  [
    { state: "ON", brightness: 255 },
    BULB,
    [{}, { state: "ON" }, { state: "ON", brightness: 254 }],
    "no no prompt",
  ],
  ["OFF", BULB, [{}], "late"],
  ['{"state":"TOGGLE"}', BULB, [{}, { state: "ON" }], "no prompt"],
  [{ brightness: 0 }, { ...BULB, state: "ON" }, [{}, { state: "OFF" }], "no maybe"],
  [{ brightness_step: 5 }, BULB, [{}, { brightness: 15 }], "maybe prompt"],
  [{ color_temp: 600, transition: 2 }, BULB, [{}, { color_temp: 500 }], "maybe prompt"],
  [{ color: { hex: "#ff0000" } }, BULB, [{}, { color: { x: 0.7, y: 0.3 } }], "maybe prompt"],
  [
    { state: "LOCK" },
    undefined,
    [{ battery: 9 }, { state: "UNLOCK" }, { state: "LOCK" }],
    "no no late",
  ],
  [{ position: 90 }, { position: 0 }, [{}, { position: 90 }], "no late"],
  ["CLOSE", { state: "OPEN", position: 90 }, [{}, { position: 80 }], "no late"],
  ["CLOSE", undefined, [{ position: 50 }, { position: 0 }], "no late"],
  ["OPEN", undefined, [{ state: "closing" }, { state: "opening" }], "no late"],
  [{ state_left: "OPEN" }, { position_left: 0 }, [{}, { position_left: 9 }], "no late"],
  [{ fan_mode: "on" }, { fan_mode: "off" }, [{}, { fan_mode: "low" }], "no late"],
  [{ state: "STOP" }, undefined, [], "silent"],
  [{ effect: "blink" }, BULB, [], "silent"],
])("Zigbee2MQTT's set(%j)", (argument, before, changes, expected) => {
  const replies = changes.map((change) => ({ value: { ...before, ...change } }));
  expect(verdictsOf(zigbee2mqtt({}), "set", argument, replies, before)).toBe(expected);
});

const having = (type, property) => ({ type, features: [{ type: "binary", property }] });

test.each([
  ["climate", [having("switch", "window_detection"), { type: "climate" }]],
  ["climate", [having("switch", "state"), { type: "light" }, { type: "climate" }]],
  ["cover", [having("switch", "state_l1"), { type: "cover" }]],
  ["fan", [having("switch", "state"), { type: "fan" }]],
  ["switch", [having("lock", "child_lock"), having("switch", "state"), { type: "light" }]],
  ["switch", [{ type: "binary", property: "state", access: 7, value_on: "ON" }]],
  ["sensor", [{ type: "binary", property: "state", access: 1, value_on: "ON" }]],
])("a Zigbee device is a %s if it exposes %j", (type, exposes) => {
  expect(typeOf(exposes)).toBe(type);
});

test.each([
  ["relay", "on", [{ watts: 1 }, { Relay: "off" }, { Relay: "on" }], "no no prompt"],
  ["set", { level: 9 }, [{ level: 1 }, { level: 8 }, "ok"], "no prompt prompt"],
])("other firmware's %s(%j)", (action, argument, values, expected) => {
  const topics = customTopics({}, { command: "{key}/in", reply: "{key}/out" });
  const replies = values.map((value) => ({ value }));
  expect(verdictsOf(topics, action, argument, replies, { level: 1 })).toBe(expected);
});

test("topics that spell out a firmware's are recognized, under any prefix", () => {
  const tasmota = {
    presence: { topic: "home/{key}/tele/LWT", online: "Online" },
    command: "home/{key}/cmnd/{action}",
    reply: "home/{key}/stat/{action}",
  };
  expect(firmwareOf(tasmota)).toEqual({ firmware: "tasmota", fullTopic: "home/%topic%/%prefix%/" });
  expect(firmwareOf({ ...tasmota, telemetry: "other/{key}" }).firmware).toBe(undefined);
  const zigbee = {
    presence: { topic: "z/{key}/availability", online: { state: "online" } },
    command: "z/{key}/{action}",
    reply: "z/{key}",
  };
  expect(firmwareOf(zigbee)).toEqual({ firmware: "zigbee2mqtt", baseTopic: "z" });
});

test("tags and twins follow devices that swap names, are replaced, or get their first name", () => {
  let stored = new Map([["a", { own: {}, operator: { room: 1 } }]]);
  const list = (ids) => {
    const listed = new Map(Object.entries(ids).map(([key, id]) => [key, { id }]));
    stored = followRenames(stored, listed);
    expect(followRenames(stored, listed)).toEqual(stored);
    return Object.fromEntries(
      [...stored].map(([key, tags]) => [key, [tags.own.twin, tags.operator.room]]),
    );
  };
  const none = undefined;
  expect(list({ a: "0x1", "0x2": "0x2" })).toEqual({ a: ["a", 1], "0x2": ["0x2", none] });
  expect(list({ a: "0x1", b: "0x2" })).toEqual({ a: ["a", 1], b: ["b", none] });
  expect(list({ b: "0x1", a: "0x2" })).toEqual({ b: ["a", 1], a: ["b", none] });
  expect(list({ c: "0x1", a: "0x3" })).toEqual({ c: ["a", 1], a: ["0x3", none] });
  expect(list({})).toMatchObject({ c: ["a", 1] });
  expect(list({ c: "0x4" })).toMatchObject({ c: ["c", 1] });
});
