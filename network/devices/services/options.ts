/** Reads the `http` option of a remote kind. */
import { checkKey } from "../../../actors/thread/names.ts";
import { InvalidOptionError } from "../../../api/actor/errors.ts";
import type { Tags } from "../../../api/named/device-access.ts";
import type { RemoteKindOptions } from "../../../api/named/devices.ts";
import { isRecord } from "../../../coordination/primitives/values.ts";
import {
  IMPEDANCE_CLASSES,
  type ImpedanceClass,
} from "../../../coordination/topology/impedance-class.ts";
import { encodeFields } from "../../../named/queries/fields.ts";
import { KindOptions } from "../../../platform/kind-options.ts";
import { maskLogin } from "../../../platform/logging/mask-login.ts";
import { DEFAULT_MAX_DEVICES } from "../limits.ts";
import { isPathUnder } from "./urls.ts";

const FIELDS = ["health", "members"];
const MEMBER_FIELDS = ["url", "health", "headers", "tags", "capabilities", "impedanceClass"];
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

/** A service with its defaults, and with the secrets of its headers. */
export interface Member {
  readonly key: string;
  readonly url: string;
  readonly health: string;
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
  const health = readHealth(read) ?? "/";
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
    return readMember(`${at}.members.${key}`, given, { key, health, kind });
  });
}

function readMember(
  at: string,
  given: unknown,
  { key, health, kind }: { key: string; health: string; kind: RemoteKindOptions },
): Member {
  const options = typeof given === "string" ? { url: given } : given;
  const read = new KindOptions(at, optionsAt(at, options, MEMBER_FIELDS), MEMBER_FIELDS);
  const url = read.raw("url");
  if (typeof url !== "string" || !/^https?:\/\//i.test(url) || !URL.canParse(url)) {
    const shown = typeof url === "string" ? maskLogin(url).replace(/\?.*/s, "?…") : typeNameOf(url);
    throw read.invalid("url", shown, "an http or https URL, such as http://127.0.0.1:3067");
  }
  const headers = read.headers("headers");
  const own = OWN_HEADERS.find((header) => header in headers);
  if (own !== undefined) throw read.invalid("headers", own, "no header that the mesh sets itself");
  read.oneLogin("url", "authorization" in headers);
  const tags = (read.raw("tags") ?? {}) as Tags;
  encodeFields(`${at}.tags`, tags);
  const classes = IMPEDANCE_CLASSES.map((each) => each.name);
  const hasClass = read.raw("impedanceClass") !== undefined;
  return {
    key,
    url,
    health: readHealth(read) ?? health,
    headers,
    tags,
    capabilities: [...new Set([...(kind.capabilities ?? []), ...read.names("capabilities", [])])],
    impedanceClass: hasClass ? read.oneOf("impedanceClass", classes) : kind.impedanceClass,
  };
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
