// A forward proxy on loopback. It answers for one local server, whatever host a request names, and resolves no names.
import { createServer, type IncomingMessage, request } from "node:http";
import { type AddressInfo, connect, type Socket } from "node:net";

export interface ProxyServer extends AsyncDisposable {
  readonly url: string;
  /** Each request's method, target and login, oldest first. */
  readonly seen: { readonly line: string; readonly login: string | undefined }[];
  /** Statuses for the next requests, in place of passing them on. 0 never answers. */
  readonly refusals: number[];
}

/** Starts a proxy that passes every request on to `port` of 127.0.0.1. */
export async function startProxy(port: number): Promise<ProxyServer> {
  const seen: ProxyServer["seen"] = [];
  const refusals: number[] = [];
  const sockets = new Set<Socket>();
  const refusalFor = ({ method, url, headers }: IncomingMessage): number | undefined => {
    seen.push({ line: `${method} ${url}`, login: headers["proxy-authorization"] });
    return refusals.shift();
  };
  const server = createServer((asked, response) => {
    const refusal = refusalFor(asked);
    if (refusal) response.writeHead(refusal).end("refused by the proxy");
    if (refusal !== undefined) return;
    const { pathname, search } = new URL(asked.url as string);
    const { method, headers } = asked;
    const path = pathname + search;
    const onward = request({ host: "127.0.0.1", port, path, method, headers }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode as number, answer.headers)),
    );
    asked.pipe(onward.on("error", () => response.destroy()));
  });
  server.on("connect", (asked, socket) => {
    const refusal = refusalFor(asked);
    if (refusal) socket.end(`HTTP/1.1 ${refusal} Refused\r\n\r\n`);
    if (refusal !== undefined) return;
    const onward = connect(port, "127.0.0.1").on("error", () => socket.destroy());
    socket.on("close", () => onward.destroy()).write("HTTP/1.1 200 OK\r\n\r\n");
    socket.pipe(onward).pipe(socket);
  });
  server.on("connection", (socket) => sockets.add(socket.on("error", () => {})));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    seen,
    refusals,
    async [Symbol.asyncDispose]() {
      for (const socket of sockets) socket.destroy();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}
