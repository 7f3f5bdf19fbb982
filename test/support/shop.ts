// Three servers of a shop behind a load balancer, with clients that call, order, subscribe and watch. This process
// records what the clients were told, and checks the accounts against that.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connectMesh } from "../../dist/features/client/node.js";
import { Bank } from "./bank.ts";
import { balance } from "./bank-clients.ts";
import { Cable } from "./cable.ts";
import { pause, until } from "./mesh.ts";
import { freePort, NatsServer } from "./nats-server.ts";
import { OWNER, OWNER_PASSWORD, PostgresServer } from "./postgres-server.ts";

const PROGRAM = new URL("./shop-process.mjs", import.meta.url);
const PATIENCE_MS = 120_000;
/** Calls wait for a node's restart, however long this machine takes for one. */
const PATIENT = { timeoutMs: PATIENCE_MS };
const OUTAGES = ["MESH_TIMEOUT", "MESH_UNDELIVERABLE", "MESH_CALL_UNCERTAIN"];
const CLIENTS = 3;
export const ACCOUNTS = Array.from({ length: 120 }, (_, i) => `a${i}`);
/** The accounts that every client subscribes to and watches. */
const FOLLOWED = ACCOUNTS.slice(0, 8);

export class Shop {
  nodes = [];
  /** `[account, id]` of each deposit and order that was answered. */
  answered = [];
  /** The error of each call, subscription and watch that failed. */
  failures = [];
  orders = [];
  events = 0;
  /** While true, no node can run some agents, and a watch may report that outage. */
  expectsOutage = false;
  #random;
  #cleanUps = [];
  #clients = [];
  #calls = new Set();
  #loops = [];
  #lastId = 0;
  #isResting = false;

  constructor(random) {
    this.#random = random;
  }

  /**
   * Runs `scenario` on a new shop, whose meshes get `meshOptions`, and audits it. Resolves with the shop, and the first
   * violation if there is one.
   */
  static async run(random, meshOptions, scenario) {
    const shop = new Shop(random);
    let violation: string | undefined;
    try {
      await shop.#start(meshOptions);
      await scenario(shop);
      await shop.#audit();
    } catch (error) {
      violation = error.message;
    }
    shop.#isResting = true;
    for (const cleanUp of shop.#cleanUps.reverse()) await cleanUp();
    return { shop, violation };
  }

  pick(items) {
    return items[Math.floor(this.#random() * items.length)];
  }

  async #start(meshOptions) {
    const cleanUps = this.#cleanUps;
    const root = mkdtempSync(join(tmpdir(), "mesh-shop-"));
    cleanUps.push(() => rmSync(root, { recursive: true, force: true, maxRetries: 5 }));
    const postgres = await PostgresServer.start({ durable: false });
    cleanUps.push(() => postgres.stop());
    const nats = await NatsServer.start(["-js=false"]);
    cleanUps.push(() => nats.stop());
    const processes = new Bank((end) => cleanUps.push(end));
    for (const name of ["a", "b", "c"]) {
      const database = await Cable.to(postgres.port);
      cleanUps.push(() => database.close());
      const url = `postgres://${OWNER}@127.0.0.1:${database.port}/postgres`;
      const node = { name, database, port: await freePort(), process: undefined };
      const options = {
        ...meshOptions,
        clientPort: node.port,
        workers: 1,
        dataDir: join(root, name),
        store: { url, password: OWNER_PASSWORD, node: name },
        // Longer than the defaults, so that a busy machine adds no crash to the scenario.
        watchdogMs: 60_000,
        nodes: {
          join: nats.url,
          secret: "s".repeat(32),
          name,
          expected: 3,
          leaseMs: 6000,
          upgradeDelayMs: 0,
          ...meshOptions.nodes,
        },
      };
      node.start = async (version) => {
        node.process = await processes.start({ ...options, version }, PROGRAM);
      };
      this.nodes.push(node);
    }
    await Promise.all(this.nodes.map((node) => node.start(1)));
    const ports = this.nodes.map(({ port }) => port);
    const url = `ws://127.0.0.1:${await balance(ports, cleanUps)}/mesh`;
    for (let i = 0; i < CLIENTS; i++) await this.#connect(url);
    this.#loops = this.#clients.map(({ client }) => this.#call(client));
  }

  async #connect(url) {
    const client = await connectMesh({ url, onStatus() {} });
    this.#cleanUps.push(() => client.close());
    const seen = { client, heard: new Set(), watches: new Map() };
    this.#clients.push(seen);
    for (const key of FOLLOWED) {
      const added = (id) => {
        if (seen.heard.has(id)) this.failures.push(`the event ${id} arrived twice`);
        seen.heard.add(id);
        this.events++;
      };
      const onError = (error) => this.failures.push(`subscription of ${key}: ${error.message}`);
      await client.subscribe("account", key, { added }, { onGap() {}, onError });
      const watch = await client.watch("account", key).ids();
      seen.watches.set(key, watch);
      watch.subscribe((_, error) => {
        if (error === undefined || (this.expectsOutage && OUTAGES.includes(error.code))) return;
        this.failures.push(`watch of ${key}: ${error.message}`);
      });
    }
  }

  /** Does not await its calls, so that later ones follow those that a stop holds up. */
  async #call(client) {
    for (let round = 0; !this.#isResting; round++, await pause(120)) {
      const form = ["plain", "one-way", "keyed", "order"][round % 4];
      const id = `${form}-${++this.#lastId}`;
      const key = this.pick(this.#random() < 0.2 ? FOLLOWED : ACCOUNTS);
      if (form === "order") {
        this.orders.push(id);
        const order = client.get("order", id, { oneWay: true });
        this.record(key, id, order.pay(key, Math.floor(this.#random() * 3000)));
        continue;
      }
      const keyed = { ...PATIENT, idempotencyKey: id };
      const options = { plain: PATIENT, "one-way": { oneWay: true }, keyed }[form];
      this.record(key, id, client.get("account", key, options).deposit(id));
    }
  }

  /** Records the outcome of a call that deposits `id`. The returned promise never rejects. */
  record(key, id, call) {
    const recorded = call
      .then(
        () => this.answered.push([key, id]),
        (error) => this.failures.push(`${id}: ${error.code} ${error.message}`),
      )
      .finally(() => this.#calls.delete(recorded));
    this.#calls.add(recorded);
    return recorded;
  }

  /** Waits until the calls that are open now, and some later ones, have ended. */
  async progress() {
    await Promise.all(this.#calls);
    const wanted = this.answered.length + 60;
    await until("answers", () => this.answered.length >= wanted, PATIENCE_MS);
  }

  /** Waits until a node has about its share of the sectors. */
  untilServing(node) {
    const hasSectors = async () => (await node.process.ask("share")) >= 0.25;
    return until(`sectors on ${node.name}`, hasSectors, PATIENCE_MS);
  }

  /** No call failed, each took effect once, and every subscription and watch is still current. */
  async #audit() {
    this.#isResting = true;
    await Promise.all(this.#loops);
    await Promise.all(this.#calls);
    const [{ client }] = this.#clients;
    for (const key of FOLLOWED)
      await this.record(key, `last-${key}`, client.get("account", key).deposit(`last-${key}`));
    const isCurrent = ({ heard, watches }, key) =>
      heard.has(`last-${key}`) && watches.get(key).value.includes(`last-${key}`);
    let faults = [];
    // One-way calls and workflows may still be on their way.
    for (const endMs = performance.now() + PATIENCE_MS / 2; performance.now() < endMs;) {
      const books = await Promise.all(ACCOUNTS.map((key) => client.get("account", key).ids()));
      const booked = books.flatMap((ids, i) => ids.map((id) => `${ACCOUNTS[i]} ${id}`));
      const distinct = new Set();
      faults = Object.entries({
        twice: booked.filter((entry) => distinct.has(entry) || !distinct.add(entry)),
        lost: this.answered.filter((claim) => !distinct.has(claim.join(" "))),
        stale: FOLLOWED.filter((key) => !this.#clients.every((seen) => isCurrent(seen, key))),
      }).filter(([, found]) => found.length > 0);
      if (faults.length === 0) break;
      await pause(500);
    }
    const failedRuns = await this.nodes[0].process.ask("failedRuns");
    const found = Object.entries({ failed: this.failures, failedRuns }).concat(faults);
    const shown = found
      .filter(([, items]) => items.length > 0)
      .map(([what, items]) => `${items.length} ${what}: ${JSON.stringify(items.slice(0, 3))}`);
    assert.ok(shown.length === 0, shown.join("; "));
    for (const id of this.orders) {
      const isPaid = async () => (await client.get("order", id).status()) === "paid";
      await until(`the end of ${id}`, isPaid, PATIENCE_MS);
    }
    // A message that is never reported as finished would make each later stop wait until its deadline.
    for (const { name, process } of this.nodes)
      await until(
        `no held message on ${name}`,
        async () => !(await process.ask("held")),
        PATIENCE_MS,
      );
  }
}
