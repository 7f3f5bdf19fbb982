/**
 * Value types for command lines, config files and requests. Each is a zod schema that accepts text or the parsed value,
 * describes what it expects, and carries a JSON Schema.
 */

import { z } from "zod";
import type { ChainHead } from "../../base/coordination/conflicts/log-chain.ts";
import {
  type ArrivalTime,
  readArrivalTime,
} from "../../base/coordination/planning/arrival-time.ts";
import { parseDurationMs } from "../../base/coordination/primitives/duration.ts";
import { attempt, isRecord, parseJson } from "../../base/coordination/primitives/values.ts";
import { hasChildAddressForm } from "../../base/coordination/topology/child-address.ts";
import { type ClassShares, classCounts } from "../../base/coordination/topology/class-mix.ts";
import { IMPEDANCE_CLASSES } from "../../base/coordination/topology/impedance-class.ts";
import { wallClock } from "../../base/platform/clock.ts";
import {
  isListenAddress,
  type ListenAddress,
  readListenAddress,
} from "../process/listen-address.ts";
import { formatNumber } from "../terminal/format.ts";
import { NAME } from "../terminal/names.ts";
import { nextLocalTime } from "./local-time.ts";

/** A schema that accepts text or the parsed value, and otherwise reports what it expected. */
export type ValueType<T = unknown> = z.ZodType<T>;

/** Reads a whole number; `10_000` and `10,000` are groups of thousands, `1e3` and `0x10` are refused. */
export function wholeNumber(minimum: number, maximum: number): ValueType<number> {
  const expected = `a whole number from ${formatNumber(minimum)} to ${formatNumber(maximum)}`;
  const json = { type: "integer", minimum, maximum };
  return value(expected, json, integerFrom(readDigits, minimum, maximum));
}

/**
 * Reads a duration with a unit (`500ms`, `10s`, `2m`, `1h30m`, `10 minutes`) as milliseconds. A number is accepted as an
 * already parsed duration sent through JSON. Text without a unit is rejected.
 */
export function duration(minimumMs: number, maximumMs: number): ValueType<number> {
  const range = `from ${writtenDuration(minimumMs)} to ${writtenDuration(maximumMs)}`;
  return value(
    `a duration with a unit, such as 500ms, 10s, 2m or 1h, ${range}`,
    { type: ["string", "integer"], examples: ["500ms", "1h30m", "10 minutes"] },
    integerFrom(readDuration, minimumMs, maximumMs),
  );
}

/** Reads a size in bytes: a whole number, or one with `KiB` or `MiB`. */
export function byteSize(minimum: number, maximum: number): ValueType<number> {
  const range = `from ${formatNumber(minimum)} to ${formatNumber(maximum)}`;
  return value(
    `a number of bytes ${range}, such as 65536, 64KiB or 1MiB`,
    { type: ["integer", "string"] },
    integerFrom(readBytes, minimum, maximum),
  );
}

/** Reads a share from `minimum` to `maximum`, both within 0 and 1: `0.95`, or `95%`. */
export function share(minimum: number, maximum: number): ValueType<number> {
  return value(
    `a share from ${minimum} to ${maximum}, such as 0.95 or 95%`,
    { type: ["number", "string"], minimum, maximum },
    (raw): number | undefined => {
      const read = typeof raw === "string" ? readShare(raw) : raw;
      return typeof read === "number" && read >= minimum && read <= maximum ? read : undefined;
    },
  );
}

/** Reads an HTTP or HTTPS URL such as `http://127.0.0.1:8080/v1`. Rejects URLs that contain credentials. */
export function httpUrl(): ValueType<URL> {
  return value(
    "an http or https URL without credentials, such as http://127.0.0.1:8080/v1",
    { type: "string", format: "uri" },
    (raw): URL | undefined => {
      if (raw instanceof URL) return raw;
      if (typeof raw !== "string" || !URL.canParse(raw)) return undefined;
      const url = new URL(raw);
      const isPlain = url.username === "" && url.password === "";
      return isPlain && /^https?:$/.test(url.protocol) ? url : undefined;
    },
  );
}

/** Reads an operation's target time: `now`, `earliest-quorum`, `in 500ms` or ISO 8601. A time without a zone gets that of this process. */
export function arrivalTime(): ValueType<ArrivalTime> {
  return value(
    'now, earliest-quorum, "in 500ms" or a time such as 18:30 or 2030-01-31T12:00:00Z',
    { type: ["string", "integer"] },
    (raw): ArrivalTime | undefined => {
      if (typeof raw !== "string" && typeof raw !== "number") return undefined;
      const at =
        typeof raw === "string"
          ? (nextLocalTime(raw.trim(), wallClock.nowMs()) ?? raw.trim())
          : raw;
      return attempt(() => {
        readArrivalTime(at, 0);
        return at;
      });
    },
  );
}

/** Reads where to listen: `host:port`, a port of the loopback address, or `off`. */
export function listenAddress(): ValueType<ListenAddress | "off"> {
  return value(
    "host:port such as 127.0.0.1:7300 or [::1]:7300, a port from 0 to 65535, or off",
    { type: "string" },
    (raw): ListenAddress | "off" | undefined => {
      if (typeof raw !== "string") return isListenAddress(raw) ? raw : undefined;
      const word = raw.trim().toLowerCase();
      return word === "off" || word === "false" ? "off" : readListenAddress(word);
    },
  );
}

/** Reads a domain name such as `mesh.example.com` and lowercases it. Rejects IPv4 addresses. */
export function hostName(): ValueType<string> {
  const label = "[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?";
  const pattern = new RegExp(String.raw`^(?=.{1,253}$)${label}(\.${label})*$`);
  const json = { type: "string", format: "hostname" };
  return value("a domain name such as mesh.example.com", json, (raw) => {
    const word = typeof raw === "string" ? raw.trim().toLowerCase() : "";
    return pattern.test(word) && /[a-z]/.test(word) ? word : undefined;
  });
}

/** Reads words that are separated by commas or given as a list; at least one, at most `most`. */
export function words(expected: string, most: number): ValueType<readonly string[]> {
  return value(
    expected,
    { type: "array", items: { type: "string", minLength: 1 }, minItems: 1, maxItems: most },
    (raw): readonly string[] | undefined => {
      const list = typeof raw === "string" ? raw.split(",").map((word) => word.trim()) : raw;
      if (!Array.isArray(list) || list.length === 0 || list.length > most) return undefined;
      return list.every((word) => typeof word === "string" && word !== "") ? list : undefined;
    },
  );
}

/** Like {@link words}, for addresses. In `kind:key` spaces count, and only a comma before another address separates. */
export function addresses(most: number): ValueType<readonly string[]> {
  const expected = "addresses of agents, separated by commas";
  const list = words(expected, most);
  const separator = /,(?=sector-\d|spawned-\d|[\p{L}_$][\p{L}\p{N}_$-]*:)/u;
  return value(expected, list.meta() ?? {}, (raw) => {
    const hasName = typeof raw === "string" && raw.includes(":");
    return list.safeParse(hasName ? raw.split(separator) : raw).data;
  });
}

/** Reads a list of lines, each not empty. */
export function lines(expected: string): ValueType<readonly string[]> {
  return value(
    expected,
    { type: "array", items: { type: "string", minLength: 1 } },
    (raw): readonly string[] | undefined => {
      const fits = (line: unknown): boolean => typeof line === "string" && line.trim() !== "";
      return Array.isArray(raw) && raw.every(fits) ? raw : undefined;
    },
  );
}

/** Reads one of the given words, ignoring case. */
export function choice<const Word extends string>(words: readonly Word[]): ValueType<Word> {
  return value(`one of ${words.join(", ")}`, { type: "string", enum: [...words] }, (raw) => {
    if (typeof raw !== "string") return undefined;
    return words.find((word) => word.toLowerCase() === raw.trim().toLowerCase());
  });
}

/** Reads exactly `count` of the given words, separated by commas or given as a list. */
export function choices<const Word extends string>(
  words: readonly Word[],
  count: number,
): ValueType<readonly Word[]> {
  const one = choice(words);
  return value(
    `${count} words, each one of ${words.join(", ")}, separated by commas`,
    {
      type: "array",
      items: { type: "string", enum: [...words] },
      minItems: count,
      maxItems: count,
    },
    (raw): readonly Word[] | undefined => {
      const list = typeof raw === "string" ? raw.split(",") : raw;
      if (!Array.isArray(list) || list.length !== count) return undefined;
      const read = list.map((word) => one.safeParse(word));
      return read.every((word) => word.success) ? read.map((word) => word.data as Word) : undefined;
    },
  );
}

/** Reads a range of hours such as `8-18`, end exclusive. `22-6` wraps past midnight. */
export function hours(): ValueType<readonly [from: number, to: number]> {
  const expected = "hours of the day such as 8-18, from 0 to 24";
  return value(expected, { type: "string", pattern: "^\\d{1,2}-\\d{1,2}$" }, (raw) => {
    const written = Array.isArray(raw) ? raw.join("-") : String(raw).trim();
    const read = /^(\d{1,2})-(\d{1,2})$/.exec(written);
    const [from, to] = [Number(read?.[1]), Number(read?.[2])];
    return from < 24 && to > 0 && to <= 24 && from !== to ? ([from, to] as const) : undefined;
  });
}

/** Reads the head of a hash-chained log, `N:HASH` as `verify` prints it. */
export function chainHead(): ValueType<ChainHead> {
  const pattern = /^(\d{1,15}):([0-9a-f]{64})$/;
  return value(
    "N:HASH as verify prints it",
    { type: "string", pattern: pattern.source },
    (raw): ChainHead | undefined => {
      const { count, hash } = (raw ?? {}) as Partial<ChainHead>;
      const match = pattern.exec(typeof raw === "string" ? raw.trim() : `${count}:${hash}`);
      return match === null ? undefined : { count: Number(match[1]), hash: match[2] };
    },
  );
}

/** Reads a range of seeds: `1..1000`, both included; a single number is a range of one. */
export function seedRange(): ValueType<{ readonly from: number; readonly to: number }> {
  const expected = "a range of seeds such as 1..1000, of at most 1,000,000";
  return value(expected, { type: "string", pattern: "^\\d+(\\.\\.\\d+)?$" }, (raw) => {
    const read =
      typeof raw === "string" ? /^(\d{1,15})(?:\.\.(\d{1,15}))?$/.exec(raw.trim()) : null;
    if (read === null) return undefined;
    const from = Number(read[1]);
    const to = Number(read[2] ?? read[1]);
    return to >= from && to - from < 1_000_000 ? { from, to } : undefined;
  });
}

/** Reads yes or no. */
export function flag(): ValueType<boolean> {
  return value("true or false", { type: "boolean" }, (raw): boolean | undefined => {
    if (typeof raw === "boolean") return raw;
    if (typeof raw !== "string") return undefined;
    const word = raw.trim().toLowerCase();
    if (["true", "yes", "on", "1"].includes(word)) return true;
    return ["false", "no", "off", "0"].includes(word) ? false : undefined;
  });
}

/** Reads text, non-empty unless `mayBeEmpty`. `expected` describes it in error messages. */
export function text(expected: string, mayBeEmpty = false): ValueType<string> {
  const schema = { type: "string", ...(!mayBeEmpty && { minLength: 1 }) };
  return value(expected, schema, (raw): string | undefined => {
    return typeof raw === "string" && (mayBeEmpty || raw.trim() !== "") ? raw : undefined;
  });
}

/** Reads a text, or a list of texts. A list of one becomes its text. */
export function textOrList(expected: string): ValueType<string | readonly string[]> {
  const json = { type: ["string", "array"], minLength: 1, items: { type: "string" }, minItems: 1 };
  const entries = lines(expected);
  return value(expected, json, (raw) => {
    const list = entries.safeParse([raw].flat()).data ?? [];
    return list.length > 1 ? list : list[0];
  });
}

/** Reads a sector or cluster (`sector-7`, `sector-7/cluster-4`, or just `7`, `7/4`), or `orchestrator` for all. */
export function group(): ValueType<string> {
  const pattern = /^(?:orchestrator|(?:sector-)?(\d+)(?:\/(?:cluster-)?(\d+))?)$/i;
  return value(
    "sector-7 or sector-7/cluster-4",
    { type: "string", pattern: pattern.source },
    (raw): string | undefined => {
      const [whole, sector, cluster] = pattern.exec(String(raw).trim()) ?? [];
      if (sector === undefined) return whole?.toLowerCase();
      return cluster === undefined ? `sector-${sector}` : `sector-${sector}/cluster-${cluster}`;
    },
  );
}

/** The form of a name of a tree, such as `line`, `line-7` or `line-7/pump-2`. Only the mesh knows whether it has one. */
const TREE_NAME = /^(?!sector-|cluster-)[A-Za-z_][\w-]*(?:\/[\w-]+)?$/i;

/** The numeric address of an agent, and the address or path of a child. */
const AGENT_OR_CHILD =
  /^(?:sector-\d+\/cluster-\d+\/agent-\d+|(?!sector-|cluster-)[A-Za-z_][\w-]*(?:\/[\w-]+)?(?=\/))(?:\/[\p{L}\p{N}_.@+-]+)?$/u;

/** Like {@link TREE_NAME}, but a group or role may be called `cluster`. */
const PART_OR_MEMBER = /^(?!sector-\d+(?:\/|$))[A-Za-z_][\w-]*(?:\/[\w-]+)?$/;

/** Reads a name of a tree. `expected` describes it in error messages. */
export function treeName(expected: string): ValueType<string> {
  return value(expected, { type: "string" }, (raw) =>
    typeof raw === "string" && PART_OR_MEMBER.test(raw) ? raw : undefined,
  );
}

/** Reads a name that a member can have. It has a hyphen before its key, so "remove it" is no command. */
export function memberName(): ValueType<string> {
  return value("a member's name, such as sensor-SN7 or site-oslo", { type: "string" }, (raw) =>
    typeof raw === "string" && PART_OR_MEMBER.test(raw) && raw.includes("-") ? raw : undefined,
  );
}

/** What {@link groupOrName} expects, for errors. */
export const GROUP_OR_NAME = "sector-7, sector-7/cluster-4, lamp:* or lamp:porch";

/** Whether {@link groupOrName} reads this text only because it may be a name of a tree. */
export function needsTree(text: string): boolean {
  return TREE_NAME.test(text) && !group().safeParse(text).success;
}

/** Whether a text has the form of a child's address or path. */
export function isChildName(text: string): boolean {
  const hasName = text.split("/").length === (text.startsWith("sector-") ? 4 : 3);
  return hasChildAddressForm(text) || (hasName && AGENT_OR_CHILD.test(text));
}

/** Like {@link group}, and also reads a name of a tree (`line-7`), a kind (`lamp:*`) or any name of one agent. */
export function groupOrName(): ValueType<string> {
  const place = group();
  return value(
    GROUP_OR_NAME,
    { type: "string" },
    (raw) =>
      place.safeParse(raw).data ??
      (typeof raw === "string" && [NAME, TREE_NAME, AGENT_OR_CHILD].some((form) => form.test(raw))
        ? raw
        : undefined),
  );
}

/** Reads the `agent` setting: a module path, or an object (also as JSON text) that the mesh validates later. */
export function agentSource(): ValueType<string | object> {
  return value(
    "the path of a module, or { http: … } and the like, or one of these by class",
    { type: ["string", "object"] },
    (raw): string | object | undefined => {
      if (isRecord(raw)) return raw;
      if (typeof raw !== "string" || raw.trim() === "") return undefined;
      if (!raw.trim().startsWith("{")) return raw;
      return parseJson(raw) as object | undefined;
    },
  );
}

/** Reads remote kinds: their names, or their options by name (also as JSON text), which the mesh validates later. */
export function remoteKinds(): ValueType<Readonly<Record<string, object>>> {
  const names = words("names", Number.MAX_SAFE_INTEGER);
  return value(
    'names of kinds, or their options by name, such as {"lamp": {"capabilities": ["light"]}}',
    { type: ["string", "array", "object"] },
    (raw): Record<string, object> | undefined => {
      const given = agentSource().safeParse(Array.isArray(raw) ? raw.join(",") : raw).data;
      const entries =
        typeof given === "object"
          ? Object.entries(given).map(([name, options]) => [name, remoteKindOptions(options)])
          : names.safeParse(given).data?.map((name) => [name, {}]);
      return entries && Object.fromEntries(entries);
    },
  );
}

/** The options of a kind and of its services may have dashes, as the keys of mesh.yaml do. Names stay as they are. */
function remoteKindOptions(given: unknown): unknown {
  const options = withCamelCaseKeys(given ?? {});
  if (isRecord(options) && options.docker !== undefined)
    return { ...options, docker: serviceOptions(options.docker ?? {}) };
  if (!isRecord(options) || !isRecord(options.http) || !isRecord(options.http.members))
    return options;
  const members = Object.entries(options.http.members).map(([key, member]) => [
    key,
    serviceOptions(member),
  ]);
  const http = { ...Object(serviceOptions(options.http)), members: Object.fromEntries(members) };
  return { ...options, http };
}

/** In a file, `startup: 60s` and `probe-timeout: 10s` stand for the options that end in `Ms`. */
function serviceOptions(given: unknown): unknown {
  const options = withCamelCaseKeys(given);
  if (!isRecord(options)) return options;
  const entries = Object.entries(options).map(([key, each]) =>
    key === "startup" || key === "probeTimeout"
      ? // A value without a unit stays text, which the mesh refuses.
        [`${key}Ms`, readDuration(String(each)) ?? String(each)]
      : [key, each],
  );
  return Object.fromEntries(entries);
}

function withCamelCaseKeys(options: unknown): unknown {
  if (!isRecord(options)) return options;
  return Object.fromEntries(Object.entries(options).map(([key, each]) => [camelCase(key), each]));
}

/** A key of mesh.yaml as the name of an option: `join-token` becomes `joinToken`. */
export function camelCase(key: string): string {
  return key.replaceAll(/-([a-z])/g, (_, letter: string) => letter.toUpperCase());
}

/** Reads an object of options, or its JSON text. The mesh validates its members. */
export function optionsObject(expected: string): ValueType<object> {
  return value(expected, { type: ["object", "string"] }, (raw): object | undefined => {
    const options = typeof raw === "string" ? parseJson(raw) : raw;
    return isRecord(options) ? options : undefined;
  });
}

/** Reads a list of objects of options, or its JSON text. The mesh validates them. */
export function optionsList(expected: string): ValueType<readonly object[]> {
  return value(expected, { type: ["array", "string"] }, (raw): object[] | undefined => {
    const list = typeof raw === "string" ? parseJson(raw) : raw;
    return Array.isArray(list) && list.every(isRecord) ? list : undefined;
  });
}

/** Reads each impedance class's share of the mesh: an object, or its JSON text. */
export function classShares(): ValueType<ClassShares> {
  const names = IMPEDANCE_CLASSES.map(({ name }) => name);
  return value(
    `shares by impedance class (${names.join(", ")}), one of them above 0`,
    { type: ["object", "string"] },
    (raw): ClassShares | undefined => {
      const shares = typeof raw === "string" ? parseJson(raw) : raw;
      const isValid = shares != null && attempt(() => classCounts(1, shares as ClassShares));
      return isValid ? (shares as ClassShares) : undefined;
    },
  );
}

/** Accepts any value except undefined. Used for messages. */
export function anything(expected: string): ValueType<unknown> {
  return value(expected, {}, (raw): unknown => raw);
}

/** JSON Schema of an object whose members have these types and explanations. */
export function schemaOf(
  members: Readonly<Record<string, { readonly schema: ValueType; readonly help: string }>>,
): unknown {
  const shape = Object.fromEntries(
    Object.entries(members).map(([name, { schema, help }]) => [name, schema.describe(help)]),
  );
  return z.toJSONSchema(z.strictObject(shape), { io: "input" });
}

function value<T>(
  expected: string,
  /** The JSON Schema keywords that the value adds to what zod knows of it. */
  json: Readonly<Record<string, unknown>>,
  read: (raw: unknown) => T | undefined,
): ValueType<T> {
  const schema = z.unknown().transform((raw, context): T => {
    const result = read(raw);
    if (result !== undefined) return result;
    context.addIssue({ code: "custom", message: `expected ${expected}`, input: raw });
    return z.NEVER;
  });
  return schema.meta({ ...json });
}

function readDuration(raw: string): number | undefined {
  const durationMs = parseDurationMs(raw);
  // Round to whole milliseconds to remove floating-point error.
  return durationMs === undefined ? undefined : Math.round(durationMs);
}

function readDigits(raw: string): number | undefined {
  const written = raw.trim();
  if (/^\d{1,16}$/.test(written)) return Number(written);
  return /^\d{1,3}(?:(?:_\d{3})+|(?:,\d{3})+)$/.test(written)
    ? Number(written.replaceAll(/[_,]/g, ""))
    : undefined;
}

function readBytes(raw: string): number | undefined {
  const match = /^([\d_,]+)\s*(k|m)i?b$/i.exec(raw.trim());
  if (match === null) return readDigits(raw);
  const amount = readDigits(match[1]);
  if (amount === undefined) return undefined;
  return amount * (match[2].toLowerCase() === "k" ? 1_024 : 1_048_576);
}

function readShare(raw: string): number | undefined {
  const match = /^(\d+(?:\.\d+)?|\.\d+)(%?)$/.exec(raw.trim());
  if (match === null) return undefined;
  // Shift the exponent instead of dividing, because 99.9 / 100 is slightly more than 0.999.
  return Number(match[2] === "%" ? `${match[1]}e-2` : match[1]);
}

/** Accepts an integer within the bounds, or text that `readText` parses to one. */
function integerFrom(
  readText: (raw: string) => number | undefined,
  minimum: number,
  maximum: number,
): (raw: unknown) => number | undefined {
  return (raw) => {
    const read = typeof raw === "string" ? readText(raw) : raw;
    const isWhole = typeof read === "number" && Number.isInteger(read);
    return isWhole && read >= minimum && read <= maximum ? read : undefined;
  };
}

const UNIT_MS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};

/** Formats a limit in the largest unit that divides it: `1h`, `10ms`. */
function writtenDuration(ms: number): string {
  for (const unit of ["d", "h", "m", "s"]) {
    if (ms >= UNIT_MS[unit] && ms % UNIT_MS[unit] === 0) return `${ms / UNIT_MS[unit]}${unit}`;
  }
  return `${ms}ms`;
}
