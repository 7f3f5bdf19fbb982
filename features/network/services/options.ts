/** Reads the `http` option of a remote kind. */
import { checkKey } from "../../../actors/thread/names.ts";
import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import type { Tags } from "../../../base/api/named/device-access.ts";
import type { RemoteKindOptions } from "../../../base/api/named/devices.ts";
import { isRecord, splitCamelCase } from "../../../base/coordination/primitives/values.ts";
import {
  IMPEDANCE_CLASSES,
  type ImpedanceClass,
} from "../../../base/coordination/topology/impedance-class.ts";
import { basicLogin } from "../../../base/platform/http/http-headers.ts";
import { KindOptions } from "../../../base/platform/kind-options.ts";
import { maskLogin } from "../../../base/platform/logging/mask-login.ts";
import { variableHint } from "../../../base/platform/variable-hint.ts";
import { encodeFields } from "../../named/queries/fields.ts";
import { DEFAULT_MAX_DEVICES } from "../devices/limits.ts";
import { isPathUnder } from "./urls.ts";

const SETTINGS = ["health", "expect", "probeTimeoutMs", "insecure", "restart", "startupMs"];
const FIELDS = ["members", ...SETTINGS];
const MEMBER_FIELDS = ["url", ...SETTINGS, "headers", "tags", "capabilities", "impedanceClass"];
/** The options that mean nothing for a `tcp://` member. */
const HTTP_FIELDS = ["health", "expect", "insecure", "headers", "capabilities"];
const MAX_WAIT_MS = 86_400_000;
/** How long a member may take to boot by default, ms. */
export const DEFAULT_STARTUP_MS = 60_000;
const DEFAULTS: Settings = {
  health: undefined,
  expect: undefined,
  probeTimeoutMs: undefined,
  insecure: false,
  restart: undefined,
  startupMs: DEFAULT_STARTUP_MS,
};
/** Headers that describe one request or its connection, and so are the client's to set. */
const OWN_HEADERS = [
  "connection",
  "content-length",
  "expect",
  "idempotency-key",
  "keep-alive",
  "transfer-encoding",
  "upgrade",
];

/** What a member inherits from its kind; see `ServiceSettings`. */
interface Settings {
  readonly health: string | undefined;
  readonly expect: readonly number[] | undefined;
  readonly probeTimeoutMs: number | undefined;
  readonly insecure: boolean;
  readonly restart: readonly string[] | undefined;
  readonly startupMs: number;
}

/** A service with its defaults, and with the secrets of its URL and headers. */
export interface Member extends Settings {
  readonly key: string;
  readonly url: string;
  /** Its URL is `tcp://`, so it is only watched. */
  readonly isTcp: boolean;
  readonly headers: Readonly<Record<string, string>>;
  readonly tags: Tags;
  readonly capabilities: readonly string[];
  readonly impedanceClass: ImpedanceClass | undefined;
}

/** The members of the kind `name`; none without `http`. Throws InvalidOptionError, which never shows a secret. */
export function readMembers(name: string, kind: RemoteKindOptions): Member[] {
  if (kind.http === undefined) return [];
  const at = `remoteKinds.${name}.http`;
  const read = new KindOptions(at, optionsAt(at, kind.http, FIELDS), FIELDS);
  const inherited = readSettings(read, DEFAULTS);
  const members = read.raw("members");
  if (!isRecord(members)) {
    const expected = 'URLs by name, such as { auth: "http://127.0.0.1:3067" }';
    throw read.invalid("members", typeNameOf(members), expected);
  }
  const { maxDevices = DEFAULT_MAX_DEVICES } = kind;
  const count = Object.keys(members).length;
  if (count > maxDevices)
    throw read.invalid("members", count, `at most ${maxDevices} (maxDevices)`);
  return Object.entries(members).map(([key, given]) => {
    checkMemberKey(read, key);
    return readMember(`${at}.members.${key}`, given, { key, inherited, kind });
  });
}

function readMember(
  at: string,
  given: unknown,
  { key, inherited, kind }: { key: string; inherited: Settings; kind: RemoteKindOptions },
): Member {
  const isUrl = typeof given === "string" || (isRecord(given) && `${Object.keys(given)}` === "env");
  const options = optionsAt(at, isUrl ? { url: given } : given, MEMBER_FIELDS);
  const read = new KindOptions(at, options, MEMBER_FIELDS);
  const url = readUrl(read);
  const isTcp = /^tcp:/i.test(url);
  const useless = isTcp ? HTTP_FIELDS.find((field) => read.raw(field) !== undefined) : undefined;
  if (useless !== undefined)
    throw new InvalidOptionError(
      at,
      useless,
      `no ${useless} with a tcp:// URL, which is only watched`,
    );
  const headers = read.headers("headers");
  const own = OWN_HEADERS.find((header) => header in headers);
  if (own !== undefined) throw read.invalid("headers", own, "no header that the mesh sets itself");
  if ("authorization" in headers && basicLogin(new URL(url)) !== undefined) {
    const expected = "a URL without a login, because another option sets the Authorization header";
    throw read.invalid("url", shownUrl(read), expected);
  }
  const tags = (read.raw("tags") ?? {}) as Tags;
  encodeFields(`${at}.tags`, tags);
  const classes = IMPEDANCE_CLASSES.map((each) => each.name);
  const hasClass = read.raw("impedanceClass") !== undefined;
  const capabilities = [...(kind.capabilities ?? []), ...read.names("capabilities", [])];
  return {
    ...readSettings(read, isTcp ? { ...inherited, health: undefined } : inherited),
    key,
    url,
    isTcp,
    headers,
    tags,
    capabilities: isTcp ? [] : [...new Set(capabilities)],
    impedanceClass: hasClass ? read.oneOf("impedanceClass", classes) : kind.impedanceClass,
  };
}

function readUrl(read: KindOptions): string {
  const url = isRecord(read.raw("url")) ? read.secret("url") : read.raw("url");
  const isValid = typeof url === "string" && URL.canParse(url);
  if (isValid && /^(?:https?:\/\/|tcp:\/\/[^/?#@]+:[1-9]\d*\/?$)/i.test(url)) return url;
  const expected = "an http or https URL, such as http://127.0.0.1:3067, or tcp://host:port";
  const hint = variableHint(url);
  throw read.invalid("url", shownUrl(read), hint === undefined ? expected : `${expected}; ${hint}`);
}

function shownUrl(read: KindOptions): string {
  const url = read.raw("url");
  if (isRecord(url)) return `{ env: ${url.env} }`;
  return typeof url === "string" ? maskLogin(url).replace(/\?.*/s, "?…") : typeNameOf(url);
}

function readSettings(read: KindOptions, inherited: Settings): Settings {
  const has = (name: keyof Settings): boolean => read.raw(name) !== undefined;
  return {
    health: readHealth(read) ?? inherited.health,
    expect: has("expect") ? readExpect(read) : inherited.expect,
    probeTimeoutMs: has("probeTimeoutMs")
      ? readMs(read, "probeTimeoutMs", 1)
      : inherited.probeTimeoutMs,
    insecure: has("insecure") ? read.flag("insecure") : inherited.insecure,
    restart: has("restart") ? readRestart(read) : inherited.restart,
    startupMs: has("startupMs") ? readMs(read, "startupMs", 0) : inherited.startupMs,
  };
}

/** Reads a duration of at most a day, ms. Throws InvalidOptionError. */
export function readMs(read: KindOptions, name: string, least: number): number {
  const ms = read.raw(name);
  if (typeof ms === "number" && ms >= least && ms <= MAX_WAIT_MS) return ms;
  const inFile = `${splitCamelCase(name.replace(/Ms$/, ""), "-")}: 10s`;
  throw read.invalid(
    name,
    ms,
    `${least} to ${MAX_WAIT_MS} ms, or in a file a duration with its unit, as in ${inFile}`,
  );
}

function readExpect(read: KindOptions): readonly number[] {
  const statuses = read.raw("expect");
  const isStatus = (each: number): boolean => Number.isInteger(each) && each >= 200 && each <= 599;
  if (Array.isArray(statuses) && statuses.length > 0 && statuses.every(isStatus))
    return [...statuses];
  throw read.invalid("expect", statuses, "a list of statuses from 200 to 599, such as [200, 204]");
}

/** Names only the type of a wrong command, which could contain a password. */
function readRestart(read: KindOptions): readonly string[] | undefined {
  const words = read.raw("restart");
  if (words === false) return undefined;
  const isWord = (each: unknown): boolean => typeof each === "string" && !each.includes("\0");
  if (Array.isArray(words) && words.every(isWord) && words[0]) return [...words];
  // YAML reads {key} without quotes as a map.
  if (Array.isArray(words) && words.some(isRecord))
    throw read.invalid("restart", "a list with a map", 'only texts; write "{key}" with its quotes');
  const expected =
    'false, or a program and its arguments as a list of texts, such as ["docker", "restart", "{key}"]; it runs without a shell';
  throw read.invalid("restart", typeNameOf(words), expected);
}

function readHealth(read: KindOptions): string | undefined {
  const health = read.text("health");
  if (health === undefined || isPathUnder(health)) return health;
  throw read.invalid("health", maskLogin(health), 'a path under the URL, such as "/health"');
}

function checkMemberKey(read: KindOptions, key: string): void {
  checkKey(key);
  // `kind:*` selects all members.
  if (key === "" || key === "*") throw read.invalid("members", key, 'a name such as "auth"');
}

/** Names only the type of a wrong value, which could be a URL with a login. */
function optionsAt(at: string, value: unknown, fields: readonly string[]): object {
  if (isRecord(value)) return value;
  throw new InvalidOptionError(at, typeNameOf(value), `an object with ${fields.join(", ")}`);
}

function typeNameOf(value: unknown): string {
  if (value === null) return "null";
  return Array.isArray(value) ? "a list" : typeof value;
}
