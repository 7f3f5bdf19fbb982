/** What the payloads of MQTT devices mean. */

import { isUtf8 } from "node:buffer";
import { isDeepStrictEqual } from "node:util";
import type { MqttCommand, MqttOptions } from "../../../api/named/mqtt.ts";
import { MAX_DEPTH } from "../../../api/protocol/frames.ts";
import { depthOf } from "../../../api/protocol/parse-device-frame.ts";
import { tagValues } from "../../../api/protocol/typed-json.ts";
import { isPlainObject } from "../../../coordination/primitives/values.ts";

const ON_OR_OFF = /^(on|off)$/;

/** The payload for a call's argument. Throws TypeError for a value that JSON would lose. */
export function encodePayload(argument: unknown): string | Buffer {
  if (argument === undefined || typeof argument === "string") return argument ?? "";
  if (argument instanceof Uint8Array) return Buffer.from(argument);
  return JSON.stringify(tagValues({ payload: argument }, false).payload, (field, value) => {
    if (typeof value !== "number" || Number.isFinite(value)) return value;
    throw new TypeError(`${field || "the payload"} is ${value}, which JSON lacks`);
  });
}

/** A payload as JSON, or else as text, or else as bytes. */
export function decodePayload(payload: Buffer): unknown {
  if (!isUtf8(payload)) return Buffer.from(payload);
  const text = payload.toString();
  try {
    return depthOf(payload) > MAX_DEPTH ? text : JSON.parse(text);
  } catch {
    return text;
  }
}

/** Whether a payload of the presence topic says that its device is online. */
export function saysOnline(payload: Buffer, online: MqttOptions["presence"]["online"]): boolean {
  if (typeof online === "string") return payload.toString() === online;
  const value = Object(decodePayload(payload));
  return Object.keys(online).every((field) => isDeepStrictEqual(value[field], online[field]));
}

/**
 * Whether a message answers a command. Firmware has no ids for that, and also uses its reply topic for button presses
 * and readings. `previous` is the message before it on that topic.
 */
export function isAnswer(reply: unknown, command: MqttCommand, previous: unknown): boolean {
  if (!isPlainObject(reply)) return true;
  const { action, argument } = command;
  const named = Object.keys(reply).find((field) => stemOf(field) === stemOf(action));
  if (named !== undefined) {
    const [asked, got] = [textOf(argument), textOf(reply[named])];
    return asked === got || !ON_OR_OFF.test(asked) || !ON_OR_OFF.test(got);
  }
  // Tasmota's answer to a command that it does not know or cannot run.
  if (Object.hasOwn(reply, "Command")) return true;
  const asked = typeof argument === "string" ? decodePayload(Buffer.from(argument)) : argument;
  if (!isPlainObject(asked)) return false;
  // Zigbee2MQTT repeats a device's whole state in each message, and the device may adjust a value.
  const fields = Object.keys(asked).filter((field) => Object.hasOwn(reply, field));
  const hasChanged = (field: string): boolean =>
    isPlainObject(previous) && field in previous
      ? !isDeepStrictEqual(reply[field], previous[field])
      : !ON_OR_OFF.test(textOf(asked[field]));
  return fields.some(hasChanged) || (fields.length > 0 && isAsAsked(reply, asked));
}

/** An empty text only asks for the value. A brightness of 255 is reported as 254. */
function isAsAsked(got: unknown, asked: unknown): boolean {
  if (isPlainObject(got) && isPlainObject(asked))
    return Object.keys(asked).every((key) => !(key in got) || isAsAsked(got[key], asked[key]));
  if (typeof got === "number" && typeof asked === "number")
    return Math.abs(got - asked) <= Math.abs(asked) / 100;
  return asked === "" || textOf(got) === textOf(asked);
}

/** To Tasmota, `Power` and `POWER1` are the same. */
function stemOf(name: string): string {
  return name.toLowerCase().replace(/(?<=\D)1$/, "");
}

function textOf(value: unknown): string {
  return typeof value === "string" ? value.toLowerCase() : `${JSON.stringify(value)}`;
}
