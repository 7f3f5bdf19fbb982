/** Takes some requests of an application's server, and leaves it the others. */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Server } from "node:net";
import type { Duplex } from "node:stream";
import { Server as TlsServer } from "node:tls";

/** Each method returns what handles a request, or undefined to leave it to the application. */
export interface Interceptor {
  request(request: IncomingMessage): ((response: ServerResponse) => unknown) | undefined;
  upgrade(request: IncomingMessage): ((socket: Duplex, head: Buffer) => unknown) | undefined;
  /** Called by `server.close()`, which would wait for upgraded connections without end. */
  onClose(): void;
}

/**
 * Returns a function that ends the interception. It wraps `emit`, because a listener could not keep the application's
 * listeners, which may be added later, from answering too.
 */
export function intercept(server: Server, routes: Interceptor): () => void {
  const { emit, close } = server;
  let interceptor: Interceptor | undefined = routes;
  const wrapper = (event: string, ...args: [IncomingMessage, Duplex, Buffer]): boolean => {
    const handler = (event === "request" || event === "upgrade") && interceptor?.[event](args[0]);
    if (handler) Reflect.apply(handler, undefined, args.slice(1));
    else if (event === "upgrade" && interceptor?.request(args[0])) decline(server, ...args);
    else return Reflect.apply(emit, server, [event, ...args]);
    return true;
  };
  server.emit = wrapper as Server["emit"];
  const closer: Server["close"] = (callback) => {
    interceptor?.onClose();
    return close.call(server, callback);
  };
  server.close = closer;
  server.on("upgrade", onOtherUpgrade);
  const stopChoosing = chooseUpgrades(server, () => interceptor);
  // An HTTP/2 server emits requests only once it has had a listener for them.
  if (server.listenerCount("stream") === 0) server.on("request", ignore).off("request", ignore);
  return () => {
    interceptor = undefined;
    server.off("upgrade", onOtherUpgrade);
    stopChoosing();
    if (server.emit === wrapper) server.emit = emit;
    if (server.close === closer) server.close = close;
  };
}

/** An HTTP server asks this whether a request's offer to upgrade is taken. */
interface UpgradingServer extends Server {
  shouldUpgradeCallback?: (request: IncomingMessage) => boolean;
}

/**
 * Leaves an offer that no one takes an ordinary request. That is the only way for one with a body, which is
 * not left on its socket, so {@link decline} could not parse it again. Returns a function that ends this.
 */
function chooseUpgrades(
  server: UpgradingServer,
  current: () => Interceptor | undefined,
): () => void {
  const { shouldUpgradeCallback } = server;
  if (shouldUpgradeCallback === undefined) return ignore;
  const wrapper = (request: IncomingMessage): boolean => {
    const interceptor = current();
    if (interceptor === undefined) return shouldUpgradeCallback.call(server, request);
    if (interceptor.upgrade(request)) return true;
    if (interceptor.request(request)) return false;
    // Node's own callback counts the listeners, and ours must not count.
    server.off("upgrade", onOtherUpgrade);
    try {
      return shouldUpgradeCallback.call(server, request);
    } finally {
      server.on("upgrade", onOtherUpgrade);
    }
  };
  server.shouldUpgradeCallback = wrapper;
  return () => {
    if (server.shouldUpgradeCallback === wrapper)
      server.shouldUpgradeCallback = shouldUpgradeCallback;
  };
}

function ignore(): void {}

/** Node treats upgrades as ordinary requests while a server has no listener for them. This one must not change that. */
function onOtherUpgrade(
  this: Server,
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
): void {
  if (this.listeners("upgrade").every((listener) => listener === onOtherUpgrade))
    decline(this, request, socket, head);
}

/** The listener runs once for each mesh on a server. */
const declined = new WeakSet<IncomingMessage>();

/** Has a request parsed again without its offer to upgrade. Some HTTP clients offer HTTP/2 with every request. */
function decline(server: Server, request: IncomingMessage, socket: Duplex, head: Buffer): void {
  if (declined.has(request)) return;
  declined.add(request);
  const { method, url, httpVersion, rawHeaders } = request;
  let text = `${method} ${url} HTTP/${httpVersion}\r\nConnection: close\r\n`;
  for (let i = 0; i < rawHeaders.length; i += 2)
    if (!/^(connection|upgrade)$/i.test(rawHeaders[i]))
      text += `${rawHeaders[i]}: ${rawHeaders[i + 1]}\r\n`;
  socket.unshift(Buffer.concat([Buffer.from(`${text}\r\n`, "latin1"), head]));
  server.emit(server instanceof TlsServer ? "secureConnection" : "connection", socket);
}
