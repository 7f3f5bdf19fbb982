/** The URLs of a service's probes and actions, which all stay under the service's own URL. */

/**
 * One segment of an action's name. Escaping other characters would not be safe: nginx decodes `%2F` before it resolves
 * `..`, Tomcat drops what follows a `;`, and some servers take `\` for `/`.
 */
const SEGMENT = /^(?!\.+$)[\p{L}\p{M}\p{N}_.~:@-]+$/u;
const MAX_ACTION_LENGTH = 512;

/** What {@link isActionName} accepts, for errors. */
export const ACTION_NAME: string = `up to ${MAX_ACTION_LENGTH} letters, digits and _ . ~ : @ -, in segments that / separates and that are not only dots`;

/** Whether an action's name is a relative path that no server resolves to a place outside its base. */
export function isActionName(name: unknown): name is string {
  if (typeof name !== "string" || name.length > MAX_ACTION_LENGTH) return false;
  return name.split("/").every((segment) => SEGMENT.test(segment));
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
