/** Serves the dashboard's built static files, and nothing else. */
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import type { IncomingMessage, ServerResponse } from "node:http";
import { extname } from "node:path";
import { packageUrl } from "../../base/platform/package-files.ts";
import { SAFE_HEADERS } from "./http-answer.ts";

/** Content types by extension. Files with other extensions are not served. */
const TYPES: Readonly<Record<string, string>> = {
  ".html": "text/html; charset=utf-8",
  ".css": "text/css; charset=utf-8",
  ".js": "text/javascript; charset=utf-8",
  ".svg": "image/svg+xml",
};
/** Content Security Policy: same-origin resources only, and no inline code. */
const POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; " +
  "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/** Reads the files of the built dashboard once, and serves them from memory. */
export class Assets {
  readonly #files = new Map<string, { bytes: Buffer; type: string; tag: string }>();

  constructor(folder: URL = packageUrl("dist/console/dashboard/")) {
    if (!existsSync(folder)) return;
    for (const name of readdirSync(folder, { recursive: true, encoding: "utf8" })) {
      const type = TYPES[extname(name)];
      if (type === undefined) continue;
      const bytes = readFileSync(new URL(name, folder));
      const tag = `"${createHash("sha256").update(bytes).digest("base64url").slice(0, 22)}"`;
      const path = name === "index.html" ? "/" : `/dashboard/${name.replaceAll("\\", "/")}`;
      this.#files.set(path, { bytes, type, tag });
    }
  }

  /** Sends the file at `path`, or 304 if the client's ETag matches. Returns false if there is no such file. */
  send(path: string, request: IncomingMessage, response: ServerResponse): boolean {
    const asset = this.#files.get(path);
    if (asset === undefined) return false;
    const { bytes, type, tag } = asset;
    const headers = {
      ...SAFE_HEADERS,
      "content-security-policy": POLICY,
      "cache-control": "no-cache",
      etag: tag,
    };
    if (request.headers["if-none-match"] === tag) response.writeHead(304, headers).end();
    else {
      response.writeHead(200, { ...headers, "content-type": type, "content-length": bytes.length });
      response.end(request.method === "HEAD" ? undefined : bytes);
    }
    return true;
  }
}
