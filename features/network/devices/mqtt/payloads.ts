/** What the payloads of MQTT devices mean. */

import { isUtf8 } from "node:buffer";
import { MAX_DEPTH, MAX_FRAME_BYTES } from "../../../../base/api/protocol/frames.ts";
import { depthOf } from "../../../../base/api/protocol/parse-device-frame.ts";
import { tagValues } from "../../../../base/api/protocol/typed-json.ts";
import { attempt, isPlainObject } from "../../../../base/coordination/primitives/values.ts";

/** The payload for a call's argument. Throws TypeError for a value that JSON would lose. */
export function encodePayload(argument: unknown): string | Buffer {
  if (argument === undefined || typeof argument === "string") return argument ?? "";
  if (argument instanceof Uint8Array) return Buffer.from(argument);
  return JSON.stringify(tagValues({ payload: argument }, false).payload, (field, value) => {
    if (typeof value !== "number" || Number.isFinite(value)) return value;
    throw new TypeError(`${field || "the payload"} is ${value}, which JSON lacks`);
  });
}

/** A payload as JSON, or else as text, or else as bytes. Throws RangeError for a larger one than `maxBytes`. */
export function decodePayload(payload: Buffer, maxBytes: number = MAX_FRAME_BYTES): unknown {
  if (payload.length > maxBytes)
    throw new RangeError(`expected at most ${maxBytes} bytes, got ${payload.length}`);
  if (!isUtf8(payload)) return Buffer.from(payload);
  const text = payload.toString();
  return attempt(() => (depthOf(payload) > MAX_DEPTH ? text : JSON.parse(text)), text);
}

/** The fields of a call's argument, as its device gets them; none unless it is a JSON object. */
export function fieldsOf(argument: unknown): Record<string, unknown> {
  const value = decodePayload(Buffer.from(encodePayload(argument)), Number.POSITIVE_INFINITY);
  return isPlainObject(value) ? value : {};
}

/** Whether a reported value is the requested one. An empty text only asks for the value. A brightness of 255 is reported as 254. */
export function isAsAsked(got: unknown, asked: unknown): boolean {
  if (isPlainObject(got) && isPlainObject(asked)) {
    const shared = Object.keys(asked).filter((key) => key in got);
    return shared.length > 0 && shared.every((key) => isAsAsked(got[key], asked[key]));
  }
  if (typeof got === "number" && typeof asked === "number")
    return Math.abs(got - asked) <= Math.abs(asked) / 100;
  return asked === "" || textOf(got) === textOf(asked);
}

function textOf(value: unknown): string {
  return typeof value === "string" ? value.toLowerCase() : `${JSON.stringify(value)}`;
}
