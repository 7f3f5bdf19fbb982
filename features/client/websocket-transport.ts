/** The default transport: a WebSocket to the mesh's own server. */
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import { CLOSE_CODES, JOIN_PATH, shouldRetry } from "../../base/api/protocol/frames.ts";
import type { Transport } from "./transport.ts";

const NORMAL_CLOSURE = 1000;
/** HTTP statuses that a mesh which is starting or overloaded, or its proxy, may answer. */
const TRANSIENT_STATUS = /^(408|429|5\d\d)$/;
/** Node's codes for a certificate whose issuer is not trusted. */
const UNTRUSTED = /SELF_SIGNED|^UNABLE_TO_(VERIFY_LEAF|GET_ISSUER)/;

/** What the standard WebSocket and the `ws` package have in common. */
export interface Socket {
  send(data: string | Uint8Array<ArrayBuffer>): void;
  close(code?: number): void;
  terminate?(): void;
  on?(type: "message", listener: (data: object, isBinary: boolean) => void): void;
  once?(type: "upgrade", listener: (response: { socket: { bytesRead: number } }) => void): void;
  addEventListener(type: "open", listener: () => void): void;
  addEventListener(type: "message", listener: (event: { data: unknown }) => void): void;
  addEventListener(type: "error", listener: (event: object) => void): void;
  addEventListener(
    type: "close",
    listener: (event: { code: number; reason: string }) => void,
  ): void;
}

/** A transport to the mesh at `address`. Throws InvalidOptionError if that is no ws, wss, http or https URL. */
export function webSocketTransport(address: unknown, open: (url: string) => Socket): Transport {
  const url = joinUrl(address);
  return {
    // The rest of a URL may hold a secret.
    name: `${url.protocol}//${url.host}${url.pathname}`,
    connect(events) {
      const socket = open(url.href);
      socket.addEventListener("open", () => events.open());
      // The emitter of `ws` saves an event object for each message.
      if (socket.terminate && socket.on)
        socket.on("message", (data, isBinary) => isBinary || events.frame(data.toString()));
      else
        socket.addEventListener(
          "message",
          ({ data }) => typeof data === "string" && events.frame(data),
        );
      socket.addEventListener("error", (event) => {
        // Browsers hide the cause.
        const { message, error } = event as { message?: string; error?: { code?: string } };
        const status = /^Unexpected server response: (\d+)/.exec(message ?? "")?.[1];
        const hint = UNTRUSTED.test(error?.code ?? "") ? " (to trust it, set the option `ca`)" : "";
        if (status === undefined)
          events.close((message || error?.code || "the connection failed") + hint);
        else events.close(`the server answered HTTP ${status}`, !TRANSIENT_STATUS.test(status));
      });
      socket.addEventListener("close", ({ code, reason }) =>
        events.close(`closed with code ${code} ${reason}`.trim(), !shouldRetry(code)),
      );
      let stream: { bytesRead: number } | undefined;
      socket.once?.("upgrade", (response) => {
        stream = response.socket;
      });
      return {
        get receivedBytes() {
          return stream?.bytesRead;
        },
        send: (frame) => socket.send(frame),
        close(isLeaving) {
          if (isLeaving) socket.close(NORMAL_CLOSURE);
          else if (socket.terminate) socket.terminate();
          else socket.close(CLOSE_CODES.timeout);
        },
      };
    },
  };
}

function joinUrl(address: unknown): URL {
  const text = String(address).replace(/^http/i, "ws");
  let url: URL | undefined;
  try {
    url = new URL(text);
  } catch {
    // Reported below.
  }
  if (url?.protocol !== "ws:" && url?.protocol !== "wss:")
    throw new InvalidOptionError("url", address, `a URL such as ws://127.0.0.1:7300${JOIN_PATH}`);
  url.hash = "";
  if (url.pathname === "/") {
    url.pathname = JOIN_PATH;
    // The query of a dashboard URL is an operator's token.
    url.search = "";
  }
  return url;
}
