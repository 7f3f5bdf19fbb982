/** Reads the `remoteKinds` option. */

import { isKindName, MAX_KIND_BYTES } from "../../actors/thread/names.ts";
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import { knownOptions } from "../../base/api/actor/known-options.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import {
  hasMembers,
  type RemoteKind,
  type RemoteKindOptions,
} from "../../base/api/named/devices.ts";
import { isRecord } from "../../base/coordination/primitives/values.ts";
import {
  IMPEDANCE_CLASSES,
  impedanceClassIndex,
} from "../../base/coordination/topology/impedance-class.ts";
import type { MemberSettings, RemoteKindSettings } from "../../features/named/remote/protocol.ts";
import {
  checkMqttOptions,
  firmwareOf,
  joinsWhenCalled,
} from "../../features/network/devices/mqtt/options.ts";
import { readDocker } from "../../features/network/services/docker-options.ts";
import { type Member, readMembers } from "../../features/network/services/options.ts";

const FIELDS: readonly (keyof RemoteKindOptions)[] = [
  "joinToken",
  "capabilities",
  "all",
  "calls",
  "idleMs",
  "maxDevices",
  "atMostOnce",
  "impedanceClass",
  "twin",
  "mqtt",
  "http",
  "docker",
];
const DEFAULT_IDLE_MS = 600_000;
const MIN_IDLE_MS = 100;
const MAX_IDLE_MS = 24 * 86_400_000;

/** A remote kind that may still lack its join token. */
export type RemoteKindPlan = Omit<RemoteKind, "joinToken"> & Pick<RemoteKindOptions, "joinToken">;

/** Whether a mesh has named agents of any sort. */
export function hasKinds({ kinds, remoteKinds }: MeshOptions): boolean {
  return kinds !== undefined || remoteKinds !== undefined;
}

/** The remote kinds, ordered by name so that all nodes number them alike. Throws InvalidOptionError. */
export function readRemoteKinds({ remoteKinds, nodes }: MeshOptions): RemoteKindPlan[] {
  if (remoteKinds === undefined) return [];
  if (!isRecord(remoteKinds) || Object.keys(remoteKinds).length === 0) {
    const expected = "an object with at least one kind, such as { lamp: {} }";
    throw new InvalidOptionError("remoteKinds", remoteKinds, expected);
  }
  const local = Object.keys(remoteKinds).find((name) => remoteKinds[name]?.docker !== undefined);
  if (nodes !== undefined && local !== undefined) {
    const expected =
      "no docker on several nodes, because an engine has only its own machine's containers; run a separate mesh on each machine";
    throw new InvalidOptionError(`remoteKinds.${local}`, "docker", expected);
  }
  return Object.keys(remoteKinds)
    .sort()
    .map((name) => readKind(name, remoteKinds[name] ?? {}));
}

/** Whether a kind's devices join with a token. Those of MQTT, services and containers do not. */
export function acceptsJoins(kind: RemoteKindOptions): boolean {
  return kind.mqtt === undefined && !hasMembers(kind);
}

/** What workers get of a remote kind. */
export function workerSettingsOf(kind: RemoteKindPlan): RemoteKindSettings {
  const { name, idleMs, atMostOnce, impedanceClass, mqtt, all } = kind;
  return {
    name,
    idleMs,
    ...(all !== undefined && { all }),
    ...(atMostOnce && { atMostOnce }),
    ...(impedanceClass && { classIndex: impedanceClassIndex(impedanceClass) }),
    ...(mqtt && {
      keyLevels: firmwareOf(mqtt).firmware === "zigbee2mqtt" ? "several" : "one",
      joinsWhenCalled: joinsWhenCalled(mqtt),
    }),
    ...(hasMembers(kind) && {
      members: Object.fromEntries(readMembers(name, kind).map(memberSettingsOf)),
    }),
  };
}

function memberSettingsOf({
  key,
  capabilities,
  impedanceClass,
  isTcp,
}: Member): [string, MemberSettings] {
  const ofClass = impedanceClass && { classIndex: impedanceClassIndex(impedanceClass) };
  return [key, { capabilities, ...ofClass, ...(isTcp && { isWatchedOnly: true }) }];
}

/** The capabilities that a kind and its members list. Those of members are sorted, so that their order does not matter. */
export function listedCapabilities(kind: RemoteKindPlan): string[] {
  const ofMembers = readMembers(kind.name, kind).flatMap(({ capabilities }) => capabilities);
  return [...new Set([...(kind.capabilities ?? []), ...ofMembers.sort()])];
}

function readKind(name: string, given: RemoteKindOptions): RemoteKindPlan {
  if (!isKindName(name))
    throw new InvalidOptionError(
      "remoteKinds",
      name,
      `a name that is an identifier of up to ${MAX_KIND_BYTES} bytes`,
    );
  const at = `remoteKinds.${name}`;
  const options = knownOptions(at, given ?? null, FIELDS) as RemoteKindOptions;
  const { joinToken, maxDevices = 1, idleMs = DEFAULT_IDLE_MS } = options;
  const { impedanceClass, twin, mqtt } = options;
  const classes = IMPEDANCE_CLASSES.map((each) => each.name);
  if (impedanceClass !== undefined && !classes.includes(impedanceClass))
    throw new InvalidOptionError(`${at}.impedanceClass`, impedanceClass, classes.join(" or "));
  if (options.all !== undefined && typeof options.all !== "boolean")
    throw new InvalidOptionError(`${at}.all`, options.all, "true or false");
  if (options.all === true && hasMembers(options)) {
    const expected = `no all with http or docker, because services take only named actions; call them with mesh.all("${name}")`;
    throw new InvalidOptionError(`${at}.all`, true, expected);
  }
  if (twin !== undefined && typeof twin !== "string")
    throw new InvalidOptionError(`${at}.twin`, twin, "the name of a kind");
  if (mqtt !== undefined) checkMqttOptions(`${at}.mqtt`, mqtt);
  if (joinToken !== undefined && (typeof joinToken !== "string" || joinToken === ""))
    throw new InvalidOptionError(`${at}.joinToken`, typeof joinToken, "a string that is not empty");
  if (typeof idleMs !== "number" || !(idleMs >= MIN_IDLE_MS && idleMs <= MAX_IDLE_MS))
    throw new InvalidOptionError(`${at}.idleMs`, idleMs, `${MIN_IDLE_MS} to ${MAX_IDLE_MS} ms`);
  if (!Number.isInteger(maxDevices) || maxDevices < 1)
    throw new InvalidOptionError(`${at}.maxDevices`, maxDevices, "a whole number from 1 up");
  for (const field of ["capabilities", "calls", "atMostOnce"] as const) {
    const names = options[field] ?? [];
    if (!Array.isArray(names) || names.some((each) => typeof each !== "string" || each === ""))
      throw new InvalidOptionError(`${at}.${field}`, names, "a list of names");
  }
  for (const field of ["mqtt", "joinToken"] as const)
    if (options.http !== undefined && options[field] !== undefined)
      throw new InvalidOptionError(
        at,
        field,
        `no ${field} with http, because services do not join`,
      );
  readMembers(name, options);
  if (options.docker === undefined) return { ...options, name, idleMs };
  for (const field of ["http", "mqtt", "joinToken", "capabilities"] as const)
    if (options[field] !== undefined)
      throw new InvalidOptionError(at, field, `no ${field} with docker; use another kind for that`);
  return { ...options, name, idleMs, docker: readDocker(name, options.docker, process.env) };
}
