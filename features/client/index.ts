/** `mesh-30k/client` for browsers and edge runtimes: it uses only web APIs. */
import { InvalidOptionError, MeshError } from "../../base/api/actor/errors.ts";
import type { UntypedKinds } from "../../base/api/named/handle.ts";
import type { Gateway, GatewayOptions, JoinOptions, Link } from "./api.ts";
import { joinOne, openGateway, type Runtime } from "./gateway.ts";
import { type KeyStore, type WebStorage, webKeyStore } from "./key-store.ts";
import type { Socket } from "./websocket-transport.ts";

export * from "./exports.ts";
export { connectMesh } from "./mesh/browser.ts";

const web = globalThis as unknown as {
  readonly WebSocket: new (url: string) => Socket;
  readonly localStorage?: WebStorage;
  readonly crypto?: { readonly subtle?: unknown };
};

let memory: KeyStore | undefined;

const RUNTIME: Runtime = {
  check({ ca }) {
    if (ca !== undefined) throw new InvalidOptionError("ca", "a certificate", "none outside Node");
    if (web.crypto?.subtle) return;
    const text = "the client needs Web Crypto: serve this page over https or from localhost";
    throw new MeshError("MESH_INSECURE_CONTEXT", text);
  },
  openSocket: (url) => new web.WebSocket(url),
  defaultKeyStore() {
    try {
      if (web.localStorage) return webKeyStore(web.localStorage);
    } catch {
      // The browser denies this page its storage.
    }
    if (memory === undefined) {
      const text = "this runtime has no localStorage, so keys are lost at exit; pass a keyStore";
      console.warn(`mesh-30k: ${text}, or the same name cannot join again`);
      memory = new Map<string, string>();
    }
    return memory;
  },
};

/**
 * Joins a running mesh as the agent `kind:key`, and stays joined until the link is closed: the client sends heartbeats
 * and reconnects. Rejects with InvalidOptionError, with JoinError for a wrong URL, token or name, and with
 * MESH_KEY_STORE. `Kinds` is the type of the `kinds` module of the mesh, for `link.get`.
 *
 * @example
 * const link = await joinMesh({
 *   url: "ws://127.0.0.1:7300/join", kind: "lamp", key: "porch", joinToken,
 *   actions: { flash: (ctx, color: string) => console.log(color) },
 * });
 */
export function joinMesh<Kinds = UntypedKinds, Message = unknown>(
  options: JoinOptions<Message>,
): Promise<Link<Kinds>> {
  return joinOne(options, RUNTIME) as Promise<Link<Kinds>>;
}

/** A gateway, which joins many agents over one connection. Throws InvalidOptionError. */
export function createGateway<Kinds = UntypedKinds>(options: GatewayOptions): Gateway<Kinds> {
  return openGateway(options, RUNTIME) as Gateway<Kinds>;
}
