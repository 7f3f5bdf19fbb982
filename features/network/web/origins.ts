/** Keeps the pages of other sites from acting with a visitor's cookies. */
import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { Log } from "../../../base/api/actor/ports.ts";

/** `token`: only "*" admits the origin, so what a browser adds to its requests does not count. */
export type Trust = "full" | "token" | "none";

/** Whether a value can be an entry of `origins`. */
export function isOrigin(value: unknown): boolean {
  return typeof value === "string" && /^(\*|[a-z][a-z\d+.-]*:\/\/[^/*\sA-Z]+)$/.test(value);
}

/** Maximum refused origins that one server logs, because any page can make up more. */
const MAX_LOGGED = 20;

/** Makes a {@link trustOf} for these origins that logs each origin when it is first refused. */
export function originCheck(
  origins: readonly string[],
  log: Log,
): (request: IncomingMessage) => Trust {
  const logged = new Set<string | undefined>();
  return (request) => {
    const trust = trustOf(request, origins);
    if (trust !== "none" || logged.size === MAX_LOGGED) return trust;
    const { headers } = request;
    const [origin, host] = [headers.origin, headers[":authority"] ?? headers.host].map((value) =>
      String(value).slice(0, 100),
    );
    if (!logged.has(origin))
      log.warn(
        { origin, host },
        "a page was refused, because its Origin differs from the request's Host; make your proxy keep the Host header (in Vite, no changeOrigin), or add the page to origins",
      );
    logged.add(origin);
    return trust;
  };
}

/** A request without an origin does not come from a page. */
function trustOf(request: IncomingMessage, origins: readonly string[]): Trust {
  const { origin } = request.headers;
  if (origin === undefined || origins.includes(origin) || isOwn(origin, request)) return "full";
  return origins.includes("*") ? "token" : "none";
}

function isOwn(origin: string, { headers, socket }: IncomingMessage): boolean {
  const host = headers[":authority"] ?? headers.host;
  const [, name, port = ""] = /^https?:\/\/(.+?)(:\d+)?$/.exec(origin) ?? [];
  if (name === undefined || host === name + port) return name !== undefined;
  // A proxy has dropped the port, as nginx does with `Host $host`, unless this server itself listens on a default port.
  const isProxied = socket.localPort !== 80 && socket.localPort !== 443;
  return (
    host === name && isProxied && (headers["sec-fetch-site"] ?? "same-origin") === "same-origin"
  );
}

/** The headers that `authenticate` may rely on. */
export function credentialHeaders(headers: IncomingHttpHeaders, trust: Trust): IncomingHttpHeaders {
  return trust === "full" ? headers : { ...headers, cookie: undefined, authorization: undefined };
}

/** The error for an origin that is not admitted. */
export function originError({ origin }: IncomingHttpHeaders): MeshError {
  const text = `the origin ${JSON.stringify(origin?.slice(0, 100))} is not in the server's origins`;
  return new MeshError("MESH_FORBIDDEN", text);
}
