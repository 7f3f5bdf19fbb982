// Gateways of the real client, so that its back-off, tickets and signatures are part of the measurement. Each agent
// counts the calls that it has run. The process answers once all have joined.
import { createGateway } from "../../features/client/node.ts";
import { question } from "../harness/processes.ts";

/** The gateways to open. The agents of one have the keys `GATEWAY-0` and `GATEWAY-1`. */
export interface CountersQuestion {
  readonly url: string;
  readonly joinToken: string;
  readonly gateways: readonly [from: number, to: number];
}

/** Gateways that enrol at once. */
const OPENING = 50;

const { url, joinToken, gateways } = question<CountersQuestion>();
const keyStore = new Map<string, string>();
let next = gateways[0];

async function openSome(): Promise<void> {
  while (next < gateways[1]) {
    const keys = [`${next}-0`, `${next++}-1`];
    const gateway = createGateway({ url, joinToken, keyStore, connectTimeoutMs: 60_000 });
    const join = async (key: string): Promise<void> => {
      let count = 0;
      const link = await gateway.join({ kind: "counter", key, actions: { count: () => ++count } });
      void link.closed.then((error) => Promise.reject(error));
    };
    await Promise.all(keys.map(join));
  }
}

process.once("disconnect", () => process.exit());
await Promise.all(Array.from({ length: OPENING }, openSome));
process.send?.("joined");
