// The users, the operator and a device of an app on `hosting-platform.ts`. They record what they were told is stored.
import assert from "node:assert/strict";
import { joinMesh } from "../../dist/features/client/node.js";
import { type HostingPlatform, PATIENCE_MS } from "./hosting-platform.ts";
import { pause, until } from "./waiting.ts";

const ACCOUNTS = Array.from({ length: 24 }, (_, i) => `a${i}`);
const ONE_WAY = { oneWay: true };

export class HostedTraffic {
  readonly counts = { calls: 0, runs: 0, schedules: 0, letters: 0 };
  /** Odd during a kill or an outage, in which requests may fail and calls may overtake each other. */
  #faults = 0;
  readonly #failures = [];
  /** By account: the entries that it must have once. */
  readonly #expected = new Map(ACCOUNTS.map((key) => [key, []]));
  /** `[account, earlier, later]` */
  readonly #ordered = [];
  readonly #questions = [];
  readonly #deviceKeys = new Map();
  readonly #platform: HostingPlatform;
  readonly #random: () => number;
  readonly #loops;
  #joinToken: string | undefined;
  #lastId = 0;
  #isResting = false;
  #isClosed = false;

  constructor(platform: HostingPlatform, random: () => number) {
    this.#platform = platform;
    this.#random = random;
    this.#loops = [
      ...Array.from({ length: 6 }, () => this.#repeat(60, (key, id) => this.#addInOrder(key, id))),
      this.#repeat(400, (key, id) => this.#placeOrder(key, id)),
      this.#repeat(400, (key, id) => this.#schedule(key, id)),
      this.#repeat(300, () => this.#request((instance) => instance.ask("find"))),
      this.#repeat(300, () => this.#request((instance) => instance.ask("runs"))),
      this.#repeat(300, () => this.#request((instance) => instance.ask("inbox", "list"))),
    ];
  }

  #pick(items) {
    return items[Math.floor(this.#random() * items.length)];
  }

  async #repeat(pauseMs: number, act): Promise<void> {
    for (; !this.#isResting; await pause(pauseMs))
      await act(this.#pick(ACCOUNTS), `id-${++this.#lastId}`).catch((error) =>
        this.#failures.push(error.message),
      );
  }

  /** Sends a request to any instance. It is retried only if a fault overlapped it. */
  async #request(send) {
    for (; !this.#isClosed; await pause(100)) {
      const [instance, faults] = [this.#pick(this.#platform.serving), this.#faults];
      try {
        if (instance !== undefined) return await send(instance);
      } catch (error) {
        if (this.#isCalmSince(faults)) throw error;
      }
    }
  }

  #isCalmSince(faults: number): boolean {
    return faults === this.#faults && faults % 2 === 0;
  }

  #tell(kind: string, key: string, idempotencyKey: string, ...call) {
    return this.#request((instance) =>
      instance.ask("call", kind, key, { ...ONE_WAY, idempotencyKey }, ...call),
    );
  }

  /** A one-way call, and after its acceptance an awaited one, each through any instance. */
  async #addInOrder(key: string, id: string): Promise<void> {
    const [first, second, faults] = [`${id} first`, `${id} second`, this.#faults];
    await this.#tell("account", key, first, "add", first);
    await this.#request((instance) => instance.post(`account/${key}/add`, [second], id));
    this.#expected.get(key).push(first, second);
    if (this.#isCalmSince(faults)) this.#ordered.push([key, first, second]);
    // Without a key, so that no retry inside the mesh hides an error.
    await this.#request((instance) => instance.post(`account/${key}/entries`, []));
    this.counts.calls += 2;
  }

  async #placeOrder(key: string, id: string): Promise<void> {
    await this.#tell("order", id, id, "place", key, Math.round(4_000 * this.#random()));
    this.#expected.get(key).push(`${id} paid`, `${id} shipped`);
    this.counts.runs++;
  }

  async #schedule(key: string, id: string): Promise<void> {
    const delayMs = Math.round(4_000 * this.#random());
    await this.#request((instance) => instance.post(`account/${key}/addLater`, [id, delayMs], id));
    this.#expected.get(key).push(id);
    this.counts.schedules++;
  }

  /** Runs `fault`, which must resolve only when the mesh has recovered. */
  async during(fault: () => Promise<void>): Promise<void> {
    this.#faults++;
    await fault();
    this.#faults++;
  }

  /** Between two events: adds a dead letter and an inbox item, uses the device, and waits for more traffic. */
  async visit(): Promise<void> {
    const [instance, key, id] = [
      this.#pick(this.#platform.serving),
      this.#pick(ACCOUNTS),
      `letter-${++this.counts.letters}`,
    ];
    await instance.ask("call", "account", key, ONE_WAY, "addIfOpen", { id });
    this.#expected.get(key).push(id);
    this.#questions.push(
      (await instance.ask("inbox", "open", { kind: "question", text: id })).itemId,
    );
    await this.#useDevice(instance);
    const { calls } = this.counts;
    await until(
      "traffic",
      () => this.counts.calls > calls + 30 || this.#failures.length > 0,
      PATIENCE_MS,
    );
    assert.deepEqual(
      this.#failures,
      [],
      `requests failed without a fault: ${this.#failures}\n${this.#platform.logs}`,
    );
  }

  /** Only the device's first join has the token, so later ones need its stored key. */
  async #useDevice({ facts }): Promise<void> {
    const link = await joinMesh({
      url: `ws://127.0.0.1:${facts.devicePort}/join`,
      kind: "sensor",
      key: "roof",
      joinToken: this.#joinToken === undefined ? facts.joinToken : undefined,
      keyStore: this.#deviceKeys,
      actions: { double: (_ctx, number) => 2 * number },
    });
    try {
      this.#joinToken ??= facts.joinToken;
      assert.equal(facts.joinToken, this.#joinToken, "the join token has changed");
      assert.equal(
        await this.#request((instance) => instance.ask("call", "sensor", "roof", {}, "double", 21)),
        42,
      );
    } finally {
      await link.close();
    }
  }

  /** Ends the traffic, replays the dead letters, and checks that each entry exists once. */
  async audit(): Promise<void> {
    this.#isResting = true;
    await Promise.all(this.#loops);
    assert.deepEqual(this.#failures, []);
    const [instance] = this.#platform.serving;
    await eventually(async () => (await instance.ask("letters")).length, this.counts.letters);
    for (const key of ACCOUNTS) await instance.post(`account/${key}/open`, []);
    assert.equal((await instance.ask("replay")).replayed, this.counts.letters);
    await eventually(
      async () => (await instance.ask("inbox", "list")).map(({ itemId }) => itemId).sort(),
      this.#questions.sort(),
    );
    await eventually(() => instance.ask("runs"), []);
    for (const [key, expected] of this.#expected) {
      const read = () => instance.post(`account/${key}/entries`, []);
      await eventually(async () => (await read()).sort(), expected.sort());
      const entries = await read();
      for (const [, first, second] of this.#ordered.filter(([of]) => of === key))
        assert.ok(
          entries.indexOf(first) < entries.indexOf(second),
          `${second} has overtaken ${first}`,
        );
    }
  }

  [Symbol.dispose](): void {
    this.#isResting = true;
    this.#isClosed = true;
  }
}

async function eventually(read, expected): Promise<void> {
  for (const endMs = performance.now() + PATIENCE_MS / 2; ; await pause(100)) {
    try {
      return assert.deepEqual(await read(), expected);
    } catch (error) {
      if (performance.now() > endMs) throw error;
    }
  }
}
