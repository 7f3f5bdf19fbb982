/** The URLs of a service's probes and actions, which all stay under the service's own URL. */

import type { ProbeAnswer } from "../../../base/platform/http/http-probe.ts";

const REDIRECTS: ReadonlySet<number | undefined> = new Set([301, 302, 303, 307, 308]);

/**
 * One segment of an action's name. Escaping other characters would not be safe: nginx decodes `%2F` before it resolves
 * `..`, Tomcat drops what follows a `;`, and some servers take `\` for `/`.
 */
const SEGMENT = /^(?!\.+$)[\p{L}\p{M}\p{N}_.~:@-]+$/u;
/** Maximum characters of a service's action, which becomes the path of a URL. */
const MAX_ACTION_LENGTH = 512;

/** What {@link isActionName} accepts, for errors. */
export const ACTION_NAME: string = `up to ${MAX_ACTION_LENGTH} letters, digits and _ . ~ : @ -, in segments that / separates and that are not only dots, and at most one / at the end`;

/** Whether an action's name is a relative path that no server resolves to a place outside its base. */
export function isActionName(name: unknown): name is string {
  if (typeof name !== "string" || name.length > MAX_ACTION_LENGTH) return false;
  return name
    .replace(/\/$/, "")
    .split("/")
    .every((segment) => SEGMENT.test(segment));
}

/** Whether a configured path, which may have a query, begins with one `/` and has no `..` segment. */
export function isPathUnder(path: string): boolean {
  return /^\/(?![/\\])[^\s#]*$/.test(path) && !/[/\\](?:\.|%2e){2}(?:[/\\?]|$)/i.test(path);
}

/** Appends `path`, which begins with `/`, to the path of `base`. The result has the queries of both. */
export function urlUnder(base: string, path: string): string {
  const url = new URL(base);
  const [pathname, ...query] = path.split("?");
  url.pathname = url.pathname.replace(/\/$/, "") + pathname;
  url.search = [url.search.slice(1), query.join("?")].filter(Boolean).join("&");
  return url.href;
}

/** What a member's probes ask for: its `health` path, or else its URL as it was typed. */
export function probeUrlOf({ url, health }: { url: string; health: string | undefined }): string {
  return health === undefined ? url : urlUnder(url, health);
}

/**
 * `asked` with a slash appended to its path, if the answer redirects there and the member does not expect that status.
 * Undefined for any other answer.
 */
export function withSlashIfRedirected(
  asked: string,
  { status, location = "" }: ProbeAnswer,
  member: { headers: Readonly<Record<string, string>>; expect: readonly number[] | undefined },
): string | undefined {
  if (!REDIRECTS.has(status) || member.expect?.includes(status as number)) return undefined;
  if (!URL.canParse(location, asked)) return undefined;
  const [wanted, target] = [new URL(asked), new URL(location, asked)];
  wanted.pathname += "/";
  // A server behind a mapped port, as in a container, names its own port.
  const hosts = [wanted.hostname, member.headers.host?.replace(/:\d+$/, "")];
  const isSameServer = target.protocol === wanted.protocol && hosts.includes(target.hostname);
  return isSameServer && target.pathname === wanted.pathname ? wanted.href : undefined;
}
