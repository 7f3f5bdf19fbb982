import { readFile } from "node:fs/promises";
import type { IncomingMessage, ServerResponse } from "node:http";
import { SERVED_URL } from "../../../base/api/protocol/client-frames.ts";
import { packageUrl } from "../../../base/platform/package-files.ts";
import { digestOf } from "../../named/users.ts";

/** Tells `connectMesh` where the page finds this server, which only the browser knows behind a proxy with a path prefix. */
const PROLOGUE = `{const{url}=import.meta,{origin,href}=new URL(".",url);if(origin===globalThis.location?.origin)globalThis[Symbol.for("${SERVED_URL}")]=href}`;

let script: { readonly text: string; readonly etag: string } | undefined;

/** Answers with `connectMesh` as one module, for pages without a bundler. Never rejects. */
export async function sendClientScript(
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  try {
    const text =
      script?.text ??
      PROLOGUE + (await readFile(packageUrl("dist/features/client/connect.js"), "utf8"));
    script ??= { text, etag: `"${digestOf(text)}"` };
    response.writeHead(request.headers["if-none-match"] === script.etag ? 304 : 200, {
      "content-type": "text/javascript; charset=utf-8",
      "access-control-allow-origin": "*",
      "cache-control": "no-cache",
      etag: script.etag,
    });
    response.end(text);
  } catch {
    response.writeHead(500).end("cannot read dist/features/client/connect.js of mesh-30k\n");
  }
}
