/** Removes from an error's texts what they repeat of the request that has failed. */

import { omissionOf } from "../../../mailbox/values/stand-ins.ts";
import { attempt, parseJson } from "../../coordination/primitives/values.ts";
import { isHeaders, isRequest, isResponse, SECRET_NAME, typeOf } from "./http-shapes.ts";

/** Takes the place of a secret, so that nothing vanishes unnoticed. */
export const REDACTED = "[redacted]";

/** The fields of a request, or of the error of a statement, that have what was sent. */
export const SENT_DATA: readonly string[] = [
  ...["body", "data", "json", "form", "params", "searchParams", "query", "search", "auth"],
  ...["requestBodyValues", "sql", "parameters", "bindings"],
];
/** The fields of a request that have its URL. */
export const URL_FIELD: RegExp = /^(?:url|uri|href|path|baseURL|prefix|prefixUrl|requestUrl)$/i;

/** Limits on the search of one error. */
const MAX_VISITS = 10_000;
const MAX_SECRETS = 200;
const MAX_SECRET_LENGTH = 10_000;
/** A shorter text would match by chance. One below `MIN_EMBEDDED` matches only as a whole word. */
const MIN_SECRET = 4;
const MIN_EMBEDDED = 8;

// The bounds keep the search of a long text linear.
const LOGIN = /(?<=:\/\/)[^\s/?#]{1,2000}(?=@)/g;
const URL_IN_TEXT = /(?:\b(?!file:)[a-z]{2,12}:\/\/|(?<=^|[\s"'])\/)[^\s"'<>]+/g;
/** Credentials that are recognized without their request: a bearer token, and the keys of OpenAI, Anthropic and Stripe. */
const KNOWN_KEY = /(?<=\bBearer )(?=\S{0,200}\d)[\w.~+/=-]{8,}|\b[sr]k[-_][\w-]{12,}/g;
/** PostgreSQL quotes the whole row that it has refused. */
const FAILING_ROW = /(?<=^Failing row contains \().*(?=\)\.$)/s;
const PUBLIC_HEADER = /^(?:accept|content-|host$|user-agent$|connection$|idempotency-key$)/i;

/** The fields in which an error itself has what was sent: those of the AI SDK, Sequelize, mysql2 and Drizzle. */
export function sentFieldsOf(error: object): readonly string[] {
  if ("requestBodyValues" in error) return ["requestBodyValues"];
  if ("sql" in error) return ["sql", "parameters", "bindings"];
  return "query" in error && Array.isArray(read(error, "params")) ? ["query", "params"] : [];
}

/** A URL without its login, query and fragment, and without a key in its path, as webhooks have. */
export function bareUrl(url: string): string {
  const [path] = url.split(/[?#]/, 1);
  const bare = path
    .replace(LOGIN, REDACTED)
    .replace(/(?<=\/)[\w:-]{24,}(?=\/|$)/g, (part) => (isRandom(part) ? REDACTED : part));
  return path === url ? bare : `${bare}?${REDACTED}`;
}

function isRandom(text: string): boolean {
  return /\d/.test(text) && /[a-z]/.test(text) && /[A-Z]/.test(text);
}

/** The secrets that one thrown value has in its requests and messages. */
export class Redaction {
  /** Known credentials, which are removed from every text. */
  readonly #secrets = new Set<string>();
  /** Other parts of a request that could be credentials. A response's data may repeat an id, so only messages lose them. */
  readonly #suspects = new Set<string>();
  readonly #visited = new Set<object>();
  #visits = 0;

  /** Never throws. */
  constructor(thrown: unknown) {
    if (typeof thrown === "string") this.#readMessage(thrown);
    const parts: [key: string, part: unknown][] = [["", thrown]];
    for (const [key, part] of parts) {
      if (!this.#enter(part)) continue;
      // A getter that throws hides only its own part.
      for (const member of attempt(() => this.#read(key, part), []))
        if (parts.length < MAX_VISITS) parts.push(member);
    }
  }

  /** A text of the error's data, without the known credentials. */
  data(text: string): string {
    return without(text, this.#secrets).replace(LOGIN, REDACTED).replace(FAILING_ROW, REDACTED);
  }

  /** A message or a stack, also without the queries of its URLs. */
  message(text: string): string {
    const bare = text.replace(URL_IN_TEXT, (url) => (isFrame(url) ? url : bareUrl(url)));
    return without(this.data(bare), this.#suspects);
  }

  #enter(part: unknown): part is object {
    if (typeof part !== "object" || part === null || omissionOf(part) !== undefined) return false;
    if (ArrayBuffer.isView(part) || this.#visited.has(part)) return false;
    this.#visited.add(part);
    return true;
  }

  /** Notes the secrets of one object, and returns the members that may have more. */
  #read(key: string, part: object): [string, unknown][] {
    if (isRequest(key, part)) {
      this.#readRequest(part);
      return [];
    }
    const member = (name: string): [string, unknown] => [name, read(part, name)];
    if (isResponse(part)) return ["request", "req"].map(member);
    if (!(part instanceof Error)) return Object.keys(part).map(member);
    this.#readMessage(String(part.message));
    for (const name of sentFieldsOf(part)) this.#readSent(name, read(part, name));
    if ("requestBodyValues" in part) this.#readUrl(String(read(part, "url")));
    // ky's options have the body, but no headers.
    if (isRequest("request", Object(read(part, "request"))))
      this.#readRequest(Object(read(part, "options")));
    return Object.getOwnPropertyNames(part).map(member);
  }

  #readMessage(message: string): void {
    for (const [key] of message.matchAll(KNOWN_KEY)) add(this.#secrets, key);
    for (const [url] of message.matchAll(URL_IN_TEXT)) this.#readUrl(url);
  }

  #readRequest(request: object): void {
    for (const name of ["url", "baseURL", "path"]) this.#readUrl(String(read(request, name) ?? ""));
    const headers = Object(read(request, "headers"));
    for (const [name, value] of isHeaders(headers) ? headers : Object.entries(headers))
      this.#readHeader(name, String(value));
    // Node's ClientRequest has the text that it has sent.
    const head = read(request, "_header");
    for (const [, name, value] of typeof head === "string" ? head.matchAll(/^(\S+): (.*)/gm) : [])
      this.#readHeader(name, value);
    for (const name of [...SENT_DATA, "password", "proxy"])
      this.#readSent(name, read(request, name));
  }

  #readHeader(name: string, value: string): void {
    if (PUBLIC_HEADER.test(name)) return;
    if (!SECRET_NAME.test(name)) {
      this.#suspect(value);
      return;
    }
    add(this.#secrets, value);
    if (/cookie/i.test(name)) {
      // Short cookies are settings, such as `consent=true`.
      for (const [, each] of value.matchAll(/=([^;]{8,})/g)) add(this.#secrets, each);
      return;
    }
    const [scheme, token] = value.split(" ");
    if (token !== undefined) add(this.#secrets, token);
    if (token !== undefined && /^basic$/i.test(scheme))
      this.#readLogin(Buffer.from(token, "base64").toString());
  }

  #readUrl(url: string): void {
    for (const [login] of url.matchAll(LOGIN)) this.#readLogin(login);
    const at = url.indexOf("?");
    if (at >= 0) this.#readForm(url.slice(at + 1));
  }

  /** A login without a password is a key. */
  #readLogin(login: string): void {
    const [user, ...password] = login.split(":");
    const secret = password.join(":");
    if (secret === "") this.#suspect(user);
    add(this.#secrets, secret);
    add(
      this.#secrets,
      attempt(() => decodeURIComponent(secret), secret),
    );
  }

  #readForm(form: string): void {
    for (const [name, value] of new URLSearchParams(form)) this.#readField(name, value, true);
  }

  #readField(name: string, value: string, isInUrl: boolean): void {
    if (SECRET_NAME.test(name) || (isInUrl && name === "key")) add(this.#secrets, value);
    else if (isInUrl) this.#suspect(value);
  }

  /** Reads a body, the parameters of a URL, or those of a statement. */
  #readSent(name: string, sent: unknown): void {
    const isParameters = /param|query|search|bindings/i.test(name);
    if (typeof sent === "string") {
      if (SECRET_NAME.test(name)) add(this.#secrets, sent);
      if (sent.length >= MIN_EMBEDDED) add(this.#suspects, sent);
      const json = parseJson(sent);
      if (typeof json === "object") this.#readFields(json, isParameters);
      else this.#readForm(sent);
    } else if (typeOf(Object(sent)) === "URLSearchParams") this.#readForm(String(sent));
    else {
      // Drizzle's message lists the parameters.
      if (isParameters && Array.isArray(sent)) add(this.#suspects, String(sent));
      this.#readFields(sent, isParameters);
    }
  }

  #readFields(root: unknown, isInUrl: boolean): void {
    const parts = new Set([root]);
    for (const part of parts) {
      if (typeof part !== "object" || part === null || ArrayBuffer.isView(part)) continue;
      for (const [name, value] of Object.entries(part)) {
        if (++this.#visits > MAX_VISITS) return;
        if (typeof value === "string") this.#readField(name, value, isInUrl);
        else parts.add(value);
      }
    }
  }

  /** A word such as "cancelled" is no credential, and the program may look for it in the message. */
  #suspect(text: string): void {
    if (text.length >= MIN_EMBEDDED && /\d/.test(text) && /[a-z]/i.test(text))
      add(this.#suspects, text);
  }
}

function read(value: object, key: string): unknown {
  return attempt(() => Reflect.get(value, key));
}

/** Whether it is a place in a source file, whose line would be lost with its query. */
function isFrame(url: string): boolean {
  return url.startsWith("/") && /:\d+:\d+\)?$/.test(url);
}

function add(secrets: Set<string>, text: string): void {
  if (text.length < MIN_SECRET || text.length > MAX_SECRET_LENGTH || text.includes(REDACTED))
    return;
  if (secrets.size < MAX_SECRETS) secrets.add(text).add(encodeURIComponent(text.toWellFormed()));
}

function without(text: string, secrets: ReadonlySet<string>): string {
  let rest = text;
  // The longest first, because one may contain another.
  for (const secret of [...secrets].sort((a, b) => b.length - a.length)) {
    const isWord = (at: number, whole: string): boolean =>
      !/\w/.test(`${whole[at - 1] ?? ""}${whole[at + secret.length] ?? ""}`);
    rest = rest.replaceAll(secret, (found, at: number, whole: string) =>
      secret.length >= MIN_EMBEDDED || isWord(at, whole) ? REDACTED : found,
    );
  }
  return rest;
}
