// Network links on loopback: one TCP port for each, which delays the bytes in both directions and keeps their order.
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { seededRandom } from "../../platform/clock.ts";
import { question } from "../processes.ts";

/** The links to open. The answer is their ports. */
export interface LinksQuestion {
  readonly meshPort: number;
  /** The least one-way delay of each link. */
  readonly delaysMs: readonly number[];
  /** The mean of the exponential delay that is added to each packet, as a share of the least delay. */
  readonly jitter: number;
}

const { meshPort, delaysMs, jitter } = question<LinksQuestion>();
const random = seededRandom(1);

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

const ports = delaysMs.map(async (delayMs) => {
  const server = createServer({ noDelay: true }, (device) => {
    const mesh = connect({ host: "127.0.0.1", port: meshPort, noDelay: true });
    relay(device, mesh, delayMs);
    relay(mesh, device, delayMs);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
});
process.once("disconnect", () => process.exit());
process.send?.(await Promise.all(ports));
