/** Values that JSON lacks, as `{ $type, value }` objects in the frames of the join protocol. */
import { MAX_DEPTH } from "./frames.ts";

/** The fields of frames that carry users' values. */
const VALUE_FIELDS = ["args", "payload", "value"];
const VIEW = /^((Big)?(Int|Uint|Float)\d+(Clamped)?Array|DataView)$/;
/** Bytes that are turned into characters at a time. */
const CHUNK = 8192;

type Fields = Record<string, unknown>;

const globals = globalThis as unknown as Record<string, new (buffer: ArrayBuffer) => unknown>;
const NodeBuffer = (globalThis as { Buffer?: typeof Buffer }).Buffer;

/**
 * A frame whose values JSON can carry, with `typed` if it has any tagged ones. Unless the peer `readsTypes`, dates,
 * `undefined`, functions and numbers that are not finite are left to JSON. Throws TypeError with the value's path.
 */
export function tagValues<Frame extends object>(frame: Frame, readsTypes: boolean): Frame {
  let isTyped = false;
  const path: (string | number)[] = [];
  const refuse = (problem: string): never => {
    throw new TypeError(`${path.slice(0, 8).join(".")} ${problem}`);
  };
  const tag = ($type: string, value?: unknown): object => {
    isTyped = true;
    return { $type, value };
  };
  const at = (key: string | number, value: unknown, depth: number): unknown => {
    path.push(key);
    const json = convert(value, depth + 1);
    if (depth >= MAX_DEPTH && typeof json === "object" && json !== null) tooDeep();
    path.pop();
    return json;
  };
  const tooDeep = (): never => refuse(`is circular, or nested over ${MAX_DEPTH} levels deep`);
  const convert = (value: unknown, depth: number): unknown => {
    if (typeof value === "string" || typeof value === "boolean" || value === null) return value;
    if (Number.isFinite(value) && !Object.is(value, -0)) return value;
    if (depth > MAX_DEPTH) tooDeep();
    if (Array.isArray(value)) return Array.from(value, (item, i) => at(i, item, depth));
    const type = Object.prototype.toString.call(value).slice(8, -1);
    const isBinary = type === "ArrayBuffer" || ArrayBuffer.isView(value);
    if (readsTypes) {
      if (value === undefined) return tag("undefined");
      if (typeof value === "number") return tag("number", value === 0 ? "-0" : `${value}`);
      if (typeof value === "bigint") return tag("bigint", `${value}`);
      if (type === "Date") return tag(type, (value as Date).toJSON());
      if (type === "Map" || type === "Set") return tag(type, at(type, [...(value as [])], depth));
      if (isBinary) return tag(NodeBuffer?.isBuffer(value) ? "Buffer" : type, toBase64(value));
    } else if (isBinary || /^(Map|Set|BigInt)$/.test(type))
      refuse(`is sent as JSON, which has no ${Object(value).constructor.name}; convert it`);
    else if (type !== "Object") return value;
    const { toJSON } = value as Fields;
    if (typeof toJSON === "function") return convert(toJSON.call(value), depth + 1);
    if (type !== "Object") refuse(`is of the type ${type}, which cannot be sent; send plain data`);
    // A library's date or number. The full check would make the device client too large.
    if (typeof (value as Fields).valueOf === "function" && Object(value).valueOf() !== value)
      refuse("stands for a date or number; convert it to one");
    const entries = Object.entries(value as Fields);
    if (readsTypes && Object.hasOwn(value as Fields, "$type"))
      return tag(type, at(type, entries, depth));
    return Object.fromEntries(entries.map(([key, item]) => [key, at(key, item, depth)]));
  };
  const field = VALUE_FIELDS.find((name) => (frame as Fields)[name] !== undefined);
  if (field === undefined) return frame;
  // A batch and the frame are the first two levels.
  const json = at(field, (frame as Fields)[field], 2);
  if (json === (frame as Fields)[field]) return frame;
  return { ...frame, [field]: json, typed: isTyped || undefined };
}

/** Replaces the tagged values of a parsed frame. Throws if one is malformed, or unknown in this runtime. */
export function reviveValues(frame: { typed?: boolean | undefined }): void {
  if (frame.typed !== true) return;
  for (const field of VALUE_FIELDS) (frame as Fields)[field] = revive((frame as Fields)[field]);
}

function revive(json: unknown): unknown {
  if (typeof json !== "object" || json === null) return json;
  if (Array.isArray(json)) return json.map(revive);
  const { $type, value } = json as { $type?: string; value: string };
  if ($type === undefined)
    return Object.fromEntries(Object.entries(json).map(([key, item]) => [key, revive(item)]));
  if ($type === "undefined") return undefined;
  if ($type === "number") return Number(value);
  if ($type === "bigint") return BigInt(value);
  if ($type === "Date") return new Date(value ?? Number.NaN);
  if ($type === "Map") return new Map(revive(value) as []);
  if ($type === "Set") return new Set(revive(value) as []);
  if ($type === "Object") return Object.fromEntries(revive(value) as []);
  if ($type === "ArrayBuffer") return fromBase64(value);
  if ($type === "Buffer")
    return NodeBuffer?.from(fromBase64(value)) ?? new Uint8Array(fromBase64(value));
  if (VIEW.test($type) && $type in globals) return new globals[$type](fromBase64(value));
  throw new TypeError(`$type: expected a known type, got ${JSON.stringify($type).slice(0, 40)}`);
}

function toBase64(data: unknown): string {
  const bytes = ArrayBuffer.isView(data)
    ? new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
    : new Uint8Array(data as ArrayBuffer);
  let text = "";
  for (let at = 0; at < bytes.length; at += CHUNK)
    text += Reflect.apply(String.fromCharCode, null, bytes.subarray(at, at + CHUNK));
  return btoa(text);
}

function fromBase64(base64: string): ArrayBuffer {
  // `Buffer` decodes without a call for each byte.
  if (NodeBuffer) return new Uint8Array(NodeBuffer.from(`${base64}`, "base64")).buffer;
  return Uint8Array.from(atob(base64), (character) => character.charCodeAt(0)).buffer;
}
