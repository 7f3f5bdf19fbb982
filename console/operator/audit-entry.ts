/** Audit log entries: who ran what through which front end, and the outcome. Secrets are redacted. */
import type { FrontEndName, RefusalReason, Role } from "./role.ts";

/** The outcome of an action. `begun` is written before a command that changes the mesh runs. */
export type AuditOutcome = "begun" | "done" | "failed" | "error" | "refused";

/** One entry. */
export interface AuditEntry {
  /** Wall-clock time, ms since 1970. */
  readonly atMs: number;
  /** `command`: a command run by a caller. `access`: logins, sessions, enrolments. `log`: the log's own records. */
  readonly kind: "command" | "access" | "log";
  /** The command, or what happened: `login`, `session-end`, `enrol`, `start`, `checkpoint`, … */
  readonly what: string;
  readonly who: string;
  readonly role?: Role | undefined;
  readonly face?: FrontEndName | undefined;
  /** The arguments, redacted and truncated. */
  readonly args?: Readonly<Record<string, unknown>> | undefined;
  readonly outcome: AuditOutcome;
  readonly reason?: RefusalReason | undefined;
  /** Why it was refused or failed. */
  readonly why?: string | undefined;
  /** Links a `begun` entry to its outcome. */
  readonly run?: string | undefined;
  readonly elapsedMs?: number | undefined;
  /** How often the same read or refusal recurred in the minute after it was first logged. */
  readonly repeated?: number | undefined;
  /** Extra fields specific to this kind of entry. */
  readonly more?: Readonly<Record<string, unknown>> | undefined;
}

/** An entry with its number. */
export interface NumberedEntry extends AuditEntry {
  readonly number: number;
}

/** Maximum characters of arguments in an entry. Longer ones are truncated and marked as such. */
export const MAX_ARGS_LENGTH = 2_048;
/** Maximum characters of one string in the arguments. */
const MAX_TEXT = 256;
const MAX_MEMBERS = 32;
const MAX_DEPTH = 6;

/** Names of secrets: words that may appear anywhere in the name, at its end, or as the whole name. */
const WITHIN = "passw|passphrase|pwd|secret|token|credential|authori[sz]ation|cookie|private|jwt";
const AT_END = "pass|keys?|otp";
const WHOLE = "pw|pin|code";
const SECRET_MEMBER = new RegExp(`${WITHIN}|(?:${AT_END})$|^(?:${WHOLE})$`, "i");
/** The same names, as a pattern for free text. */
const SECRET_NAME = String.raw`(?:[\w-]*(?:${WITHIN})[\w-]*|[\w-]*(?:${AT_END})|${WHOLE})`;
const HIDDEN = "•••";
/** Credentials recognized by form: headers, PEM keys, keys with known prefixes, and user info in URLs. */
const SECRET_TEXT = new RegExp(
  String.raw`(?<=\b(?:cookie|authori[sz]ation)\s*:\s*)[^\s"'][^\r\n"']*|` +
    String.raw`\b(?:bearer|basic)\s+[\w.~+/=-]{8,}|-----BEGIN [A-Z ]*PRIVATE KEY-----[\s\S]*|` +
    String.raw`\b(?:sk|pk|ghp|gho|xox[abp]|glpat|AKIA)[-_]?[A-Za-z0-9_-]{12,}|` +
    // JSON Web Tokens, and this mesh's own (base/trust/crypto/capability-token.ts, base/trust/crypto/token-chain.ts).
    String.raw`\beyJ[\w-]+\.[\w.-]+|\bTTNL(?:VA|Rw)[\w-]+|` +
    // A password may contain any character.
    String.raw`(?<=://)(?:[^/?#@\s]+|[^/?#@\s:]*:[^\s"']*)@`,
  "gi",
);
/**
 * A secret's name and value in a query, a header, a settings line or JSON. The value extends to its closing quote, to
 * the end of the text if it is an object or array, and otherwise to the end of the word.
 */
const SECRET_VALUE = new RegExp(
  String.raw`(?<![\w-])(?<name>${SECRET_NAME}(?:\\*["'])?\s*[=:]\s*|--${SECRET_NAME}\s+)` +
    String.raw`(?:(?<quote>\\*["'])[\s\S]*?(?:(?<!\\)\k<quote>|$)|[[{][\s\S]*|[^\s&;,"'\\)}\]]+)`,
  "gi",
);
/** Characters of a string that are scanned. The rest is dropped. */
const MAX_READ = 4 * MAX_TEXT;

/** Remaining scan budget in characters and values, so that a refused caller cannot cause expensive redaction. */
interface Reading {
  left: number;
}

/** Arguments that are safe to log: members with secret names are hidden, and long values truncated. */
export function withoutSecrets(args: Readonly<Record<string, unknown>>): Record<string, unknown> {
  const kept = escaped(args, 0, { left: 4 * MAX_ARGS_LENGTH }) as Record<string, unknown>;
  const written = JSON.stringify(kept);
  if (written.length <= MAX_ARGS_LENGTH) return kept;
  return { cut: written.slice(0, MAX_ARGS_LENGTH), length: written.length };
}

/** Text that is safe to log: apparent secrets are hidden, and long text is truncated. */
export function textWithoutSecrets(text: string): string {
  const plain = text
    .slice(0, MAX_READ)
    .replaceAll(SECRET_TEXT, HIDDEN)
    .replaceAll(SECRET_VALUE, `$<name>${HIDDEN}`);
  const isWhole = plain.length <= MAX_TEXT && text.length <= MAX_READ;
  return isWhole ? plain : `${plain.slice(0, MAX_TEXT)}… (${text.length})`;
}

/** A command's own argument `key` names a member. Within a message or a member's arguments, a `key` may be a secret. */
function isSecret(name: string, depth: number): boolean {
  return SECRET_MEMBER.test(name) && !(depth === 0 && name === "key");
}

function escaped(value: unknown, depth: number, reading: Reading): unknown {
  if (reading.left <= 0) return "…";
  reading.left--;
  if (typeof value === "string") {
    reading.left -= Math.min(value.length, MAX_READ);
    return textWithoutSecrets(value);
  }
  if (value instanceof URL) return escaped(value.href, depth, reading);
  if (typeof value === "bigint") return String(value);
  if (typeof value !== "object" || value === null) return value;
  if (depth >= MAX_DEPTH) return "…";
  if (Array.isArray(value)) {
    const kept = value.slice(0, MAX_MEMBERS).map((each) => escaped(each, depth + 1, reading));
    return value.length > MAX_MEMBERS ? [...kept, `… (${value.length})`] : kept;
  }
  const members = Object.entries(value);
  const kept = members
    .slice(0, MAX_MEMBERS)
    .map(([name, each]) => [
      name.slice(0, MAX_TEXT),
      isSecret(name, depth) ? HIDDEN : escaped(each, depth + 1, reading),
    ]);
  if (members.length > MAX_MEMBERS) kept.push(["…", members.length]);
  return Object.fromEntries(kept);
}
