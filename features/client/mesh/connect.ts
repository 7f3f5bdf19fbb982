import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import { CLIENT_PATH, SERVED_URL } from "../../../base/api/protocol/client-frames.ts";
import { checkOptions } from "../options.ts";
import { after, deviceClock } from "../timers.ts";
import { type Socket, webSocketTransport } from "../websocket-transport.ts";
import type { ConnectOptions, MeshClient } from "./api.ts";
import { openClient } from "./client.ts";
import { connectRules } from "./options.ts";

/** Implements `connectMesh` with a runtime's WebSocket. */
export async function connectOver<Kinds>(
  openSocket: (url: string) => Socket,
  options: ConnectOptions,
): Promise<MeshClient<Kinds>> {
  checkOptions(options, connectRules());
  const words = crypto.getRandomValues(new Uint32Array(4));
  const client = await openClient(options, {
    transport: webSocketTransport(urlOf(options.url), openSocket),
    timing: {
      clock: deviceClock,
      after,
      random: Math.random,
      soon: Reflect.get(globalThis, "setImmediate"),
    },
    secret: Array.from(words, (word) => word.toString(16).padStart(8, "0")).join(""),
  });
  return client as never;
}

function urlOf(address: string | URL | undefined): URL {
  try {
    const served = Reflect.get(globalThis, Symbol.for(SERVED_URL));
    const url = new URL(
      address ?? served ?? "/",
      (globalThis as { location?: URL }).location?.href,
    );
    if (url.pathname === "/") url.pathname = CLIENT_PATH;
    if (/^(ws|http)s?:$/.test(url.protocol)) return url;
  } catch {
    // Reported below.
  }
  throw new InvalidOptionError("url", address, `a URL such as ws://127.0.0.1:3000${CLIENT_PATH}`);
}
