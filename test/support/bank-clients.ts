// Clients of the bank's nodes behind a load balancer. They record what they are told, for a check from outside.
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { connectMesh } from "../../dist/features/client/node.js";
import { pause, until } from "./mesh.ts";

export const LEDGERS = Array.from({ length: 6 }, (_, i) => `l${i}`);
const CLIENTS = 3;
const PATIENCE_MS = 90_000;

/** Gives each connection to the next port. */
export async function balance(ports, cleanUps) {
  let next = 0;
  const sockets = new Set();
  const server = createServer((near) => {
    const far = connect(ports[next++ % ports.length], "127.0.0.1");
    for (const [from, to] of [
      [near, far],
      [far, near],
    ]) {
      sockets.add(from);
      from
        .on("error", () => {})
        .on("close", () => sockets.delete(from) && to.end())
        .pipe(to);
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  cleanUps.push(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return server.address().port;
}

export class BankClients {
  /** `[ledger, id]` of each acknowledged call, and of each event. */
  acknowledged = [];
  events = [];
  /** By entry: the same for what watches have shown. */
  watched = new Map();
  #clients = [];
  #loops = [];
  #lastId = 0;
  #isOver = false;

  async start(ports, cleanUps) {
    const url = `ws://127.0.0.1:${await balance(ports, cleanUps)}/mesh`;
    cleanUps.push(() => {
      this.#isOver = true;
      return Promise.all(this.#clients.map(({ client }) => client.close()));
    });
    for (let i = 0; i < CLIENTS; i++) {
      const client = await connectMesh({ url, onStatus() {} });
      const seen = { client, heard: new Set(), watches: new Map() };
      this.#clients.push(seen);
      for (const key of LEDGERS) {
        const booked = (id) => {
          this.events.push([key, id]);
          seen.heard.add(`${key} ${id}`);
        };
        await client.subscribe("ledger", key, { booked }, { onGap() {} });
        const watch = await client.watch("ledger", key).ids();
        seen.watches.set(key, watch);
        watch.subscribe((ids) => {
          for (const id of ids) this.watched.set(`${key} ${id}`, [key, id]);
        });
      }
    }
    this.#loops = this.#clients.map(({ client }) => this.#call(client));
  }

  /** Does not await its calls, so that later ones follow those that a fault holds up. */
  async #call(client) {
    const calls = [];
    for (let round = 0; !this.#isOver; round++, await pause(100)) {
      const form = ["plain", "one-way", "keyed"][round % 3];
      const id = `${form}-${++this.#lastId}`;
      const key = LEDGERS[Math.floor(round / 3) % LEDGERS.length];
      const options = [{}, { oneWay: true }, { idempotencyKey: id }][round % 3];
      const book = () =>
        client
          .get("ledger", key, options)
          .book(id)
          .then(
            () => this.acknowledged.push([key, id]),
            () => {},
          );
      calls.push(book());
      if (options.idempotencyKey) calls.push(pause(500).then(book));
      if (round % 15 === 0) calls.push(this.#callAll(client, `timed-${++this.#lastId}`));
    }
    await Promise.all(calls);
  }

  async #callAll(client, id) {
    const result = await client
      .all("ledger", { at: "in 1s" })
      .book(id)
      .catch(() => {});
    for (const key of result?.values.keys() ?? []) this.acknowledged.push([key, id]);
  }

  /** Ends the calls, and waits until each subscriber and each watch has seen a new one. */
  async rest() {
    this.#isOver = true;
    await Promise.all(this.#loops);
    const [{ client }] = this.#clients;
    for (const key of LEDGERS) {
      const ids = [];
      const hasHeard = ({ heard, watches }) =>
        ids.some((id) => heard.has(`${key} ${id}`) && watches.get(key).value.includes(id));
      const isHeard = async () => {
        ids.push(++this.#lastId);
        await client
          .get("ledger", key)
          .book(ids.at(-1))
          .catch(() => {});
        return this.#clients.every(hasHeard);
      };
      await until(`events of ${key}`, isHeard, PATIENCE_MS);
    }
  }

  /** No call took effect twice, and each of `claims` once. By default that is all that the clients were told. */
  async audit(
    node,
    claims = { lost: this.acknowledged, undone: this.events, watched: [...this.watched.values()] },
  ) {
    for (const endMs = performance.now() + PATIENCE_MS / 2; ; await pause(200)) {
      const ledgers = await node.ask("ledgers", LEDGERS);
      const booked = ledgers.flatMap((ids, i) => ids.map((id) => `${LEDGERS[i]} ${id}`));
      const distinct = new Set();
      const faults = Object.entries({
        twice: booked.filter((entry) => distinct.has(entry) || !distinct.add(entry)),
        ...Object.fromEntries(
          Object.entries(claims).map(([name, all]) => [
            name,
            all.filter((claim) => !distinct.has(claim.join(" "))),
          ]),
        ),
      }).filter(([, entries]) => entries.length > 0);
      // One-way calls may still be on their way.
      if (faults.length === 0 || performance.now() > endMs) return assert.deepEqual(faults, []);
    }
  }
}
