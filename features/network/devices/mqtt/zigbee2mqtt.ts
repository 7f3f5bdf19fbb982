/** Zigbee2MQTT 2, after publish.ts, availability.ts and bridge.ts in its lib/extension, and its converters. */
import { isDeepStrictEqual } from "node:util";
import { InvalidOptionError, MeshError } from "../../../../base/api/actor/errors.ts";
import type { Tags } from "../../../../base/api/named/device-access.ts";
import type { MqttCommand } from "../../../../base/api/named/mqtt.ts";
import { evictOldest } from "../../../../base/coordination/primitives/bounded-map.ts";
import { isPlainObject } from "../../../../base/coordination/primitives/values.ts";
import { DEFAULT_MAX_DEVICES } from "../limits.ts";
import type { Answer, Exchange, Firmware, FollowUp, Home } from "./firmware.ts";
import { decodePayload, fieldsOf, isAsAsked } from "./payloads.ts";
import { type Expose, fieldToGet, isWriteOnly, positionOf, typeOf } from "./zigbee-exposes.ts";

/** It says `online` seconds before it handles commands. By then it publishes each device's availability or state, ms. */
const START_MS = 5000;
/** The wait for a clearer answer, if a message confirms some or none of a command's fields, ms. */
const [PARTLY_MS, UNCONFIRMED_MS] = [250, 1500];
/** Maximum bytes of a bridge's list of devices. A larger list is ignored, with a warning. */
const MAX_LIST_BYTES = 16 * 2 ** 20;
/** Fields of a command that never appear in the state. */
const WRITE_ONLY = /^(transition|on_time|off_wait_time|effect|identify|scene_.*|.*_move(_onoff)?)$/;
/** Fields that a device has reached when it acknowledges them. A lock or a blind reports when it has moved. */
const INSTANT = /^(state|brightness|color|color_temp)(_\w+)?$/;
/** The states of a blind or a lock. */
const MECHANICAL = /^(OPEN|CLOSE|(UN)?LOCK)$/i;
/** A failure is only logged. */
const FAILURE =
  /(?:Publish '(\w+)' '(\w+)' to|No converter available for '(\w+)' on) '(.+?)'(?: failed)?: /s;

type Fields = Record<string, unknown>;

/** An item of `bridge/devices` or `bridge/groups`. */
interface Listed {
  readonly friendly_name: string;
  readonly ieee_address?: string;
  readonly id?: number;
  readonly type?: string;
  readonly disabled?: boolean;
  readonly definition?: {
    readonly model?: string;
    readonly vendor?: string;
    readonly exposes?: readonly Expose[];
  } | null;
}

/** The devices and groups of one bridge, whose keys are their friendly names. */
export function zigbee2mqtt(home: Home, baseTopic = "zigbee2mqtt"): Firmware {
  const base = `${baseTopic}/`;
  const lists: { devices?: Listed[]; groups?: Listed[] } = {};
  /** Undefined until `bridge/devices` has come. */
  let byName: Map<string, Listed> | undefined;
  /** Availability is off by default, and the broker keeps that of a removed device. */
  const available = new Map<string, boolean>();
  /** Only the bridge has a last will. Undefined until it has been heard. */
  let isUp: boolean | undefined;

  function names(): Iterable<string> {
    return (byName ?? available).keys();
  }

  function setPresence(name: string, waitMs: number): void {
    const isOnline = isUp !== false && available.get(name) !== false;
    home.presence(name, isOnline, waitMs);
  }

  function onAvailability(name: string, payload: Buffer, isRetained: boolean): void {
    if (payload.length === 0) {
      available.delete(name);
      if (byName === undefined) home.remove(name);
      return;
    }
    evictOldest(available.set(name, saysOnline(payload)), DEFAULT_MAX_DEVICES);
    if (byName?.has(name) !== false) setPresence(name, isRetained ? START_MS : 0);
  }

  function onList(which: "devices" | "groups", payload: Buffer): void {
    const list = decodePayload(payload, MAX_LIST_BYTES);
    if (!Array.isArray(list) || list.some((each) => typeof each?.friendly_name !== "string"))
      throw new TypeError("expected a list of objects with a friendly_name");
    lists[which] = list;
    const { devices, groups = [] } = lists;
    if (devices === undefined) return;
    const listed = new Map<string, Listed>();
    for (const each of [...devices, ...groups]) {
      if (each.disabled) home.leaveOut(each.friendly_name, "it is disabled in Zigbee2MQTT");
      else if (each.type !== "Coordinator" && each.friendly_name !== "default_bind_group")
        listed.set(each.friendly_name, each);
    }
    const tags = new Map(Array.from(listed, ([name, each]) => [name, tagsOf(each)]));
    for (const name of names()) if (!listed.has(name)) home.remove(name);
    byName = listed;
    home.describe(tags);
    for (const name of listed.keys()) setPresence(name, START_MS);
  }

  return {
    filters: [`${baseTopic}/#`],

    onMessage(topic: string, payload: Buffer, isRetained: boolean): void {
      const path = topic.slice(base.length);
      const owner = /^(.+)\/availability$/s.exec(path)?.[1];
      if (byName?.has(path) ?? (available.has(path) || /^[^/]+$/.test(path))) {
        if (payload.length === 0) return;
        const value = decodePayload(payload);
        home.reply(path, { value }, isRetained);
        if (!isRetained) home.report(path, value);
      } else if (owner !== undefined) onAvailability(owner, payload, isRetained);
      else if (path === "bridge/state") {
        isUp = saysOnline(payload);
        for (const name of names()) setPresence(name, START_MS);
      } else if (path === "bridge/devices") onList("devices", payload);
      else if (path === "bridge/groups") onList("groups", payload);
      else if (path === "bridge/logging") {
        const { level, message } = Object(decodePayload(payload));
        const found = level === "error" && FAILURE.exec(message);
        if (!found) return;
        const [, action, failed, unknown, name] = found;
        // A `get` that followed up on a `set` says nothing about that `set`.
        home.reject(name, action === "get" ? `get ${failed}` : (failed ?? unknown), message);
      }
    },

    onLost(): void {
      isUp &&= false;
    },

    exchange({ key, action, argument }: MqttCommand): Exchange {
      if (action !== "set" && action !== "get")
        throw new MeshError("MESH_UNKNOWN_ACTION", `action: expected set or get, got ${action}`);
      const isWord = /^(on|off|toggle|open|close|stop|lock|unlock)$/i;
      const asked =
        typeof argument === "string" && isWord.test(argument)
          ? { state: argument }
          : fieldsOf(argument);
      const fields = Object.keys(asked);
      if (fields.length === 0)
        throw new InvalidOptionError("argument", argument, 'an object such as { state: "ON" }');
      const exposes = byName?.get(key)?.definition?.exposes ?? [];
      const isPublished = (field: string): boolean =>
        !WRITE_ONLY.test(field) && !isAsAsked(asked[field], "STOP") && !isWriteOnly(exposes, field);
      const awaited = fields.filter(isPublished);
      return {
        topic: `${base}${key}/${action}`,
        fields: action === "get" ? fields.flatMap((field) => [field, `get ${field}`]) : fields,
        silentMs: awaited.length === 0 ? PARTLY_MS : undefined,
        read({ value }, before) {
          if (!isPlainObject(value)) return undefined;
          if (action === "set") return answerOfSet(asked, awaited, value, Object(before));
          return fields.some((field) => field in value) ? { value } : undefined;
        },
        onSilence(latest): FollowUp | undefined {
          if (action !== "set") return undefined;
          if (isThereAlready(asked, awaited, Object(latest))) return { value: latest };
          const query = awaited.flatMap((field) => fieldToGet(exposes, field) ?? []);
          const payload = JSON.stringify(Object.fromEntries(query.map((field) => [field, ""])));
          return query.length > 0 ? { topic: `${base}${key}/get`, payload } : undefined;
        },
      };
    },
  };
}

/** Before version 2, the payload was the plain word. */
function saysOnline(payload: Buffer): boolean {
  const value = decodePayload(payload);
  return (Object(value).state ?? value) === "online";
}

function tagsOf({ ieee_address, id, definition }: Listed): Tags {
  if (ieee_address === undefined) return { id: `group-${id}`, type: "group" };
  if (!definition) return { id: ieee_address, type: "unknown" };
  const type = typeOf(definition.exposes ?? []);
  const [model, vendor] = [definition.model, definition.vendor].map((text) =>
    `${text ?? ""}`.slice(0, 200),
  );
  return { id: ieee_address, type, model, vendor };
}

/**
 * For many commands the bridge publishes nothing of its own, and a device reports only changes. It does confirm those
 * of a light or a relay, so their silence means that the command was lost.
 */
function isThereAlready(asked: Fields, awaited: readonly string[], state: Fields): boolean {
  const isConfirmed = (field: string): boolean =>
    INSTANT.test(field) && !MECHANICAL.test(`${asked[field]}`);
  const isReached = (field: string): boolean =>
    field in state ? isAsAsked(state[field], asked[field]) : isAtEnd(field, asked[field], state);
  return !awaited.some(isConfirmed) && awaited.every(isReached);
}

/** Some blinds publish only their position: 100 when they are open, and 0 when they are closed. */
function isAtEnd(field: string, wanted: unknown, state: Fields): boolean {
  const position = state[positionOf(field)];
  return isAsAsked(wanted, "OPEN")
    ? position === 100
    : isAsAsked(wanted, "CLOSE") && position === 0;
}

/** Every message repeats the device's whole state, so only the values tell an answer from a routine report. */
function answerOfSet(
  asked: Fields,
  awaited: readonly string[],
  state: Fields,
  before: Fields,
): Answer | undefined {
  const hasChanged = (field: string): boolean =>
    field in before && !isDeepStrictEqual(state[field], before[field]);
  let [present, confirmed, isNew, isInstant] = [0, 0, false, true];
  for (const name of awaited) {
    const field = name.replace(/_(step|percent)(_onoff)?$/, "");
    const wanted = asked[name];
    const isMissing = (state[field] ?? null) === null;
    const isMoving =
      (/^(state|position)(_|$)/.test(field) && hasChanged(positionOf(field))) ||
      (isMissing && isAtEnd(field, wanted, state)) ||
      /^(open opening|close closing)$/i.test(`${wanted} ${state[field]}`);
    if (isMissing && !isMoving) continue;
    // The bridge converts or limits these, so the result is unknown.
    const isConverted =
      field !== name ||
      /^color(_temp)?$/.test(field) ||
      // A fan's mode `on` stands for one of its speeds.
      (/^(fan_)?mode$/.test(field) && wanted === "on" && state[field] !== "off") ||
      (isAsAsked(wanted, "TOGGLE") && (!(field in before) || hasChanged(field))) ||
      typeof wanted !== typeof state[field];
    const isExact = field === name && isAsAsked(state[field], wanted);
    // A device may round a number, and a light that goes off keeps its brightness.
    const isAdjusted =
      (typeof wanted === "number" && hasChanged(field)) ||
      (field === "brightness" && state.state === "OFF" && (wanted === 0 || "state" in asked));
    if (isExact || isMoving || (isConverted && hasChanged(field))) confirmed++;
    else if (!isConverted && !isAdjusted) return undefined;
    present++;
    isNew ||= !(field in before) || hasChanged(field);
    isInstant &&= INSTANT.test(field) && !isMoving && !MECHANICAL.test(`${state[field]}`);
  }
  if (present === 0) return undefined;
  if (confirmed === awaited.length) return { value: state, isPrompt: isNew && isInstant };
  return { value: state, waitMs: confirmed > 0 ? PARTLY_MS : UNCONFIRMED_MS };
}
