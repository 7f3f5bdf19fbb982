/** `devices`: lists the devices that have enrolled, and revokes, rotates and forgets their keys. */

import { UnknownActorError } from "../../base/api/actor/errors.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type {
  DeviceEndpointStatus,
  DeviceKey,
  Devices,
  MqttDeviceStatus,
  OnlineDevice,
  Tags,
} from "../../base/api/named/device-access.ts";
import { hasMembers } from "../../base/api/named/devices.ts";
import { kindOfName } from "../../base/api/named/name.ts";
import { type MeshCommand, meshCommand } from "../command/command.ts";
import { onlyNamed } from "../command/name-sorts.ts";
import { addressArgument, choiceArgument, countOption, textOption } from "../command/parameters.ts";
import { text } from "../command/values.ts";
import { usageError } from "../terminal/exit.ts";
import { formatCount, formatDay, formatMs, formatNumber } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { tableOf } from "../terminal/table.ts";
import { escapeControls } from "../terminal/text-width.ts";

const ACTIONS = ["list", "revoke", "rotate", "forget", "tag"] as const;
type Action = (typeof ACTIONS)[number];

const DEFAULT_LIMIT = 50;
const MAX_LISTED = 10_000;
/** Hex digits of a key that the table shows. */
const KEY_SHOWN = 16;

/** An MQTT device has none of the fields of a key. */
interface Listed extends Partial<DeviceKey> {
  readonly address: string;
  readonly presence: "online" | "offline" | "revoked";
  /** One way; null unless it is online, like `offsetMs`. */
  readonly latencyMs: number | null;
  readonly offsetMs: number | null;
}

/** What `devices --json` prints. */
interface Outcome {
  readonly action: Action;
  /** The enrolled devices that were asked for, and those of them that are online at this node. */
  readonly total: number;
  readonly online: number;
  /** Online ones first. */
  readonly devices: readonly Listed[];
  /** After `tag`: all tags of the device. */
  readonly tags?: Tags;
  /** Null without remote kinds. */
  readonly endpoint: DeviceEndpointStatus | null;
}

/** `devices [list [KIND|DEVICE] | revoke DEVICE | rotate DEVICE | forget DEVICE | tag DEVICE]`. */
export const devicesCommand: MeshCommand = meshCommand({
  name: "devices",
  help: "List the devices that have joined, or revoke, rotate or forget the key of one.",
  details:
    "revoke disconnects a device, and blocks its key and its name. rotate asks a device for a new key, now or at " +
    "its next join; with --public-key it replaces the key at once, also a revoked one. forget frees the name, so " +
    "that the join token can enrol it again. Keys are shared by all nodes, but only devices that are connected to " +
    "this node are shown as online. tag shows a device's tags, and with --set changes them.",
  parameters: {
    action: choiceArgument(ACTIONS, "list (default), revoke, rotate, forget or tag"),
    device: addressArgument(
      text("a device such as lamp:porch").optional(),
      "a device; list also takes a kind",
      onlyNamed("this takes a device, such as lamp:porch; `devices` lists them"),
    ),
    publicKey: textOption("hex", "an Ed25519 public key as hex", "rotate: the new key"),
    set: textOption(
      "name=value,…",
      "tags such as room=kitchen,floor=2",
      "tag: the tags to set; a name without a value removes its tag",
    ),
    limit: countOption(1, MAX_LISTED, `list: the most devices to show (default: ${DEFAULT_LIMIT})`),
  },
  examples: [
    "devices",
    "devices list lamp",
    "devices revoke lamp:porch",
    "devices rotate lamp:porch",
    "devices tag lamp:porch --set room=kitchen,floor=2",
  ],
  changes: ({ action = "list", set }) => (action === "tag" ? set !== undefined : action !== "list"),
  destroys: true,
  touches: ({ device = "" }, { named }) => ((named?.rowOf(device) ?? -1) < 0 ? null : device),
  check: ({ action = "list", device, publicKey, set }, refuse) => {
    if (action !== "tag" && set !== undefined) refuse("--set applies only to tag", "set");
    parseTags(set);
    if (action !== "list" && device?.includes(":") !== true)
      refuse(`${action} needs a device, such as lamp:porch`, "device");
    if (action !== "rotate" && publicKey !== undefined)
      refuse("--public-key applies only to rotate", "publicKey");
  },
  find: async (mesh, { action, device }) =>
    action === "tag"
      ? devicesOf(mesh).tags.set(device as string, {})
      : keyOf(devicesOf(mesh), device as string),
  run: async (
    { mesh },
    { action = "list", device, publicKey, set, limit = DEFAULT_LIMIT },
  ): Promise<Outcome> => {
    if (action === "list" && mesh.devices === undefined)
      return { action, total: 0, online: 0, devices: [], endpoint: null };
    const devices = devicesOf(mesh);
    if (action === "list" && (device === undefined || !/:(?!\*$)/.test(device)))
      return list(devices, device && kindOfName(device), limit);
    const address = device as string;
    const outcome = (online: boolean, found: readonly Listed[], tags?: Tags): Outcome => ({
      action,
      total: 1,
      online: Number(online),
      devices: found,
      ...(tags && { tags }),
      endpoint: devices.endpoint.status(),
    });
    if (action === "tag")
      return outcome(false, [], await devices.tags.set(address, parseTags(set)));
    const keyless =
      action === "list" && (await devices.listMqtt()).find((each) => each.address === address);
    if (keyless) return outcome(keyless.isOnline, [listedMqtt(keyless)]);
    const key = await (action === "list"
      ? keyOf(devices, address)
      : action === "rotate"
        ? devices.keys.rotate(address, { publicKey })
        : devices.keys[action](address));
    const isKept = action === "list" || (action === "rotate" && publicKey === undefined);
    const online = [...devices.endpoint.online()].find(
      (each) => isKept && each.address === address,
    );
    return outcome(online !== undefined, [listed(key, online)]);
  },
  render,
});

/** A value that reads as a number, `true` or `false` is one. */
function parseTags(given: string | undefined): Record<string, Tags[string] | null> {
  const pairs = (given?.split(",") ?? []).map((pair) => {
    const [, name, value] = /^([^=]+)=(.*)$/s.exec(pair.trim()) ?? [];
    if (name === undefined)
      throw usageError("devices", `--set expects name=value, got ${JSON.stringify(pair)}`, "set");
    const isLiteral = /^(true|false)$/.test(value) || JSON.stringify(Number(value)) === value;
    return [name, isLiteral ? JSON.parse(value) : value || null];
  });
  return Object.fromEntries(pairs);
}

function devicesOf({ devices }: Mesh): Devices {
  if (devices !== undefined) return devices;
  throw usageError("devices", "this mesh has no remote kind: start it with --remote-kind");
}

async function keyOf({ keys, kinds }: Devices, address: string): Promise<DeviceKey> {
  const key = await keys.get(address);
  if (key !== undefined) return key;
  if (kinds.get(kindOfName(address))?.mqtt)
    throw new UnknownActorError(
      address,
      "a device with a key; MQTT devices are managed at their broker",
    );
  if (hasMembers(kinds.get(kindOfName(address))))
    throw new UnknownActorError(address, "a device with a key; `agents` lists services");
  throw new UnknownActorError(address, "a device that has enrolled; `devices` lists them");
}

async function list(
  { keys, endpoint, kinds, listMqtt }: Devices,
  kind: string | undefined,
  limit: number,
): Promise<Outcome> {
  const all = Object.entries(await keys.counts());
  const counts = all.filter(([name]) => name === (kind ?? name));
  if (kind !== undefined && counts.length === 0 && !kinds.has(kind)) {
    const expected = `a device or a remote kind (${[...kinds.keys()].join(", ")})`;
    throw usageError("devices", `expected ${expected}, got ${JSON.stringify(kind)}`, "device");
  }
  const shown = new Map<string, OnlineDevice>();
  let online = 0;
  for (const each of endpoint.online())
    if ((kind === undefined || kindOfName(each.address) === kind) && online++ < limit)
      shown.set(each.address, each);
  const first = await Promise.all([...shown.keys()].sort().map((address) => keys.get(address)));
  const devices = first.flatMap((key) => (key ? listed(key, shown.get(key.address)) : []));
  const mqtt = (await listMqtt()).filter(
    ({ address }) => kind === undefined || kindOfName(address) === kind,
  );
  mqtt.sort((a, b) => Number(b.isOnline) - Number(a.isOnline) || (a.address < b.address ? -1 : 1));
  online += mqtt.filter(({ isOnline }) => isOnline).length;
  devices.push(...mqtt.slice(0, limit).map(listedMqtt));
  for (const [name] of counts) {
    if (devices.length >= limit) break;
    const others = (await keys.list(name, { limit })).filter(({ address }) => !shown.has(address));
    devices.push(...others.map((key) => listed(key, undefined)));
  }
  const total = counts.reduce((sum, [, count]) => sum + count, mqtt.length);
  return {
    action: "list",
    total,
    online,
    devices: devices.slice(0, limit),
    endpoint: endpoint.status(),
  };
}

function listed(key: DeviceKey, online: OnlineDevice | undefined): Listed {
  return {
    ...key,
    presence: key.state === "revoked" ? "revoked" : online === undefined ? "offline" : "online",
    latencyMs: online?.latencyMs ?? null,
    offsetMs: online?.clock?.offsetMs ?? null,
  };
}

function listedMqtt({ address, isOnline, latencyMs }: MqttDeviceStatus): Listed {
  return {
    address,
    presence: isOnline ? "online" : "offline",
    latencyMs: latencyMs ?? null,
    offsetMs: null,
  };
}

function render({ action, total, online, devices, endpoint, tags }: Outcome, style: Style): string {
  if (tags !== undefined) return escapeControls(`tags: ${JSON.stringify(tags)}`);
  if (endpoint === null) return "no devices: start the mesh with --remote-kind NAME";
  if (action !== "list")
    return escapeControls(`${devices[0].address}: ${resultOf(action, devices[0])}`);
  const page = tableOf(devices, "no device has enrolled", style, {
    DEVICE: ({ address }) => escapeControls(address),
    STATE: ({ presence, state }) => (state === "rotating" ? `${presence}, rotating` : presence),
    LATENCY: { right: ({ latencyMs }) => formatMs(latencyMs) },
    "CLOCK OFFSET": {
      right: ({ offsetMs: ms }) =>
        ms === null ? "–" : `${ms < 0 ? "-" : "+"}${formatMs(Math.abs(ms))}`,
    },
    KEY: ({ publicKey }) => publicKey?.slice(0, KEY_SHOWN) ?? "none (MQTT)",
    ENROLLED: ({ enrolledMs }) => (enrolledMs === undefined ? "" : formatDay(enrolledMs)),
  });
  const refusals = Object.entries(endpoint.refusals).map(
    ([reason, count]) => `${formatNumber(count)} ${reason}`,
  );
  const more =
    total > devices.length ? `; ${formatNumber(total - devices.length)} not shown (--limit)` : "";
  return [
    page,
    `${formatNumber(online)} of ${formatNumber(total)} online, ${formatCount(endpoint.connections, "connection")}${more}`,
    ...(refusals.length > 0 ? [`refused since the start: ${refusals.join(", ")}`] : []),
  ].join("\n");
}

function resultOf(action: Action, { state }: Listed): string {
  if (action === "revoke") return "revoked; its key and its name are blocked";
  if (action === "forget") return "forgotten; the join token can enrol this name again";
  return state === "rotating" ? "asked for a new key" : "its key is replaced";
}
