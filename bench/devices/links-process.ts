// Network links on loopback: one TCP port for each, which delays the bytes in both directions and keeps their order.
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { seededRandom } from "../../base/platform/clock.ts";
import { question } from "../harness/processes.ts";

/** The links to open. The answer is their ports. */
export interface LinksQuestion {
  /** The port to which each link leads. */
  readonly targetPort: number;
  /** The least one-way delay of each link. */
  readonly delaysMs: readonly number[];
  /** The mean of the exponential delay that is added to each packet, as a share of the least delay. */
  readonly jitter: number;
}

/** Closes the connections of these links, and refuses new ones for `ms`. The answer is how many were open. */
export interface Outage {
  readonly links: readonly number[];
  readonly ms: number;
}

const { targetPort, delaysMs, jitter } = question<LinksQuestion>();
const random = seededRandom(1);
const links = delaysMs.map((delayMs) => ({ delayMs, isDown: false, open: new Set<Socket>() }));

function relay(from: Socket, to: Socket, delayMs: number): void {
  let previous: Promise<unknown> = Promise.resolve();
  const later = (run: () => void): void => {
    const ms = delayMs * (1 - jitter * Math.log(1 - random.next()));
    const due = new Promise((resolve) => setTimeout(resolve, Math.round(ms)));
    previous = Promise.all([previous, due]).then(run);
  };
  from.on("data", (bytes) => later(() => to.write(bytes)));
  from.on("close", () => later(() => to.end()));
  from.on("error", () => from.destroy());
}

function drop(outage: Outage): number {
  let closed = 0;
  for (const link of outage.links.map((number) => links[number])) {
    link.isDown = true;
    setTimeout(() => Object.assign(link, { isDown: false }), outage.ms);
    closed += link.open.size;
    for (const device of link.open) device.destroy();
  }
  return closed;
}

const ports = links.map(async (link) => {
  const { delayMs, open } = link;
  const server = createServer({ noDelay: true }, (device) => {
    if (link.isDown) return void device.destroy();
    open.add(device.on("close", () => open.delete(device)));
    const mesh = connect({ host: "127.0.0.1", port: targetPort, noDelay: true });
    relay(device, mesh, delayMs);
    relay(mesh, device, delayMs);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
});
process.on("message", (outage: Outage) => process.send?.(drop(outage)));
process.once("disconnect", () => process.exit());
process.send?.(await Promise.all(ports));
