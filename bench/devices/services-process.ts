// One HTTP server for many services, which records when each request arrives. Its first message is its port.
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";

/** A POST of `/SERVICE/ROUND`. */
export interface Arrival {
  readonly service: string;
  readonly round: number;
  /** By the host's monotonic clock. */
  readonly atMs: number;
}

const WORK_MS = 100;

const arrivals: Arrival[] = [];
const server = createServer((request, response) => {
  const atMs = Number(process.hrtime.bigint()) / 1e6;
  const [, service, round] = (request.url ?? "").split("/");
  if (request.method === "POST") arrivals.push({ service, round: Number(round), atMs });
  // Later, so that answering does not delay the arrivals of the same T.
  if (request.method === "POST") setTimeout(() => response.end(), WORK_MS);
  else response.end();
});
await once(server.listen(0, "127.0.0.1"), "listening");
process.on("message", () => process.send?.(arrivals));
process.once("disconnect", () => process.exit());
process.send?.((server.address() as AddressInfo).port);
