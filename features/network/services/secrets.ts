/** Hides a member's configured secrets in what its service answers. Error pages often quote the request. */
import { unescape as percentDecode } from "node:querystring";
import { basicLogin } from "../../../base/platform/http/http-headers.ts";
import type { Member } from "./options.ts";
import { probeUrlOf } from "./urls.ts";

/** Headers whose values are no secrets, and help to understand an error. */
const PUBLIC_HEADERS = /^(?:accept(?:-\w+)?|content-type|host|user-agent)$/;
/** A shorter value, such as the 7 of `?tenant=7`, is masked only where it is a word of its own. */
const MIN_ANYWHERE_LENGTH = 6;
/** A segment of the URL's path that is this long may be a token, as in a webhook's URL. */
const MIN_SEGMENT_LENGTH = 16;

const patterns = new WeakMap<Member, RegExp | undefined>();

/** Replaces the member's secrets with `***`, also in base64, and with the escapes of URLs, JSON or HTML. */
export function maskSecrets(text: string, member: Member): string {
  if (!patterns.has(member)) patterns.set(member, patternOf(member));
  const pattern = patterns.get(member);
  return pattern === undefined ? text : text.replace(pattern, "***");
}

function patternOf(member: Member): RegExp | undefined {
  const forms = secretsOf(member).flatMap((secret) => [
    secret,
    Buffer.from(secret).toString("base64").replace(/=+$/, ""),
  ]);
  // Longest first, because one secret may begin with another.
  const sorted = [...new Set(forms)].filter(Boolean).sort((a, b) => b.length - a.length);
  return sorted.length === 0 ? undefined : new RegExp(sorted.map(sourceOf).join("|"), "giu");
}

function secretsOf(member: Member): string[] {
  const { url, headers } = member;
  const own = new URL(url);
  const { searchParams, search } = new URL(probeUrlOf(member));
  const values = Object.entries(headers).flatMap(([name, value]) =>
    PUBLIC_HEADERS.test(name) ? [] : partsOfHeader(name, value),
  );
  return [
    ...values,
    ...partsOfHeader("authorization", basicLogin(own) ?? ""),
    // A parameter without a value may be a token itself.
    ...Array.from(searchParams, ([name, value]) => value || name),
    // A server may leave a `+` as it is.
    ...search.split("&").map((pair) => percentDecode(pair.slice(pair.indexOf("=") + 1))),
    ...own.pathname.split("/").filter(({ length }) => length >= MIN_SEGMENT_LENGTH),
  ];
}

/** A header's value, and the parts of it that a server may quote alone. */
function partsOfHeader(name: string, value: string): string[] {
  if (name === "cookie") return value.split(";").map((pair) => pair.replace(/^[^=]*=/, "").trim());
  const [, scheme, credentials] = /^(\w+) +(\S+)$/.exec(value.trim()) ?? [];
  if (credentials === undefined) return [value.trim()];
  if (scheme.toLowerCase() !== "basic") return [value.trim(), credentials];
  const login = Buffer.from(credentials, "base64").toString();
  const colon = login.indexOf(":");
  return [credentials, login, login.slice(0, colon), login.slice(colon + 1)];
}

function sourceOf(secret: string): string {
  const source = Array.from(secret, characterSource).join("");
  return secret.length < MIN_ANYWHERE_LENGTH ? `(?<![a-z\\d])${source}(?![a-z\\d])` : source;
}

/** Matches a character itself, or its escape. */
function characterSource(character: string): string {
  if (/[a-z\d]/i.test(character)) return character;
  const itself = `\\u{${character.codePointAt(0)?.toString(16)}}`;
  const inUrl = Buffer.from(character).toString("hex").replace(/../g, "%$&");
  const inJson = `\\\\${itself}|(?:\\\\u[\\da-f]{4}){${character.length}}`;
  return `(?:${inUrl}|${inJson}|&#?\\w{2,8};|${itself}${character === " " ? "|\\+" : ""})`;
}
