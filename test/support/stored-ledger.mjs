// Drives the accounts of `ledger-agents.mjs`, and checks what their user expects whatever fails: each currency adds up to 0,
// a number that was answered or emitted stays used, and no event of a stored change is lost.
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";

export const WAYS = [
  ...["plain", "relayed", "afterAwait", "afterAsk", "later", "urgent", "child"],
  ...["flood", "thrown", "durable", "byFront", "named"],
];
const WALLETS = ["a", "b", "c", "d"];
const HOLDERS = ["account", "clerk", "office", "vault"];
const PATIENT = { timeoutMs: 60_000 };
const ignore = () => {};

export function treeOf(clusters, accounts = 3) {
  const agents = { account: accounts, clerk: 1, office: 1, vault: 1, relay: 1 };
  return { bank: { clusters, agents } };
}

/** What the app does. `say` gets what it learns, for {@link Auditor.note}. */
export class Teller {
  constructor(mesh, tree, random, say) {
    Object.assign(this, { mesh, tree, random, say });
    mesh.on("emit", ({ agent, value, redelivered }) =>
      say("event", agent, value, redelivered === true),
    );
  }

  namesOf(role) {
    const { clusters, agents } = this.tree.bank;
    const upTo = (length) => Array.from({ length }, (_, i) => i + 1);
    return upTo(clusters).flatMap((cluster) =>
      upTo(agents[role]).map((n) => `bank-${cluster}/${role}${agents[role] > 1 ? `-${n}` : ""}`),
    );
  }

  get holders() {
    return HOLDERS.flatMap((role) => this.namesOf(role));
  }

  pick(list) {
    return list[Math.floor(this.random() * list.length)];
  }

  any(role) {
    return this.pick(this.namesOf(role));
  }

  /** Begins a payment, and does not wait for it. */
  pay(way, floodSize = 200) {
    const { mesh } = this;
    const roles = {
      plain: Array(8).fill("account"),
      relayed: ["relay", "relay", "account", "relay", "clerk"],
      durable: ["vault", "account", "vault", "account"],
    }[way] ?? ["account"];
    const route = roles.map((role) => this.any(role));
    const order = { type: "pay", way, route, office: this.any("office"), count: floodSize };
    // A clerk takes no message that waits or fails, beside which a continuation would be no transaction.
    const from = this.any(way === "later" ? "clerk" : "account");
    if (way === "named")
      mesh.get("wallet", this.pick(WALLETS)).pay(this.pick(WALLETS)).catch(ignore);
    else if (way === "byFront")
      mesh.ask(this.any("relay"), { type: "front", to: from, request: order }).catch(ignore);
    else mesh.tell(from, order);
  }

  /** Has every account pay in its `act`. */
  async cascade(aheadMs) {
    const payload = { way: "act", route: [this.any("clerk"), this.any("account")] };
    const operation = { payload, at: `in ${aheadMs + 150}ms`, ...(aheadMs > 0 && { aheadMs }) };
    await this.mesh.cascade(operation, { select: "account", windowMs: 2000 }).catch(ignore);
  }

  /** Draws a number from an office, directly or through an agent that stores nothing. */
  async drawNumber() {
    const [to, request] = [this.any("office"), { type: "number" }];
    this.mesh.tell(to, { type: "announce" });
    const asked =
      this.random() < 0.5
        ? this.mesh.ask(to, request)
        : this.mesh.ask(this.any("relay"), { type: "front", to, request });
    const answer = await asked.catch(ignore);
    if (answer?.state === 1) this.say("answer", to, answer.value);
  }

  async grow(bytes) {
    await Promise.all(
      this.holders.map((name) => this.mesh.ask(name, { type: "grow", bytes }, PATIENT)),
    );
  }

  /** For a real mesh: reads the books until nothing is under way, and they stay the same. Rejects after a minute. */
  async readSettledBooks() {
    const { mesh } = this;
    let last;
    for (const endMs = Date.now() + 60_000; Date.now() < endMs; await sleep(50)) {
      const isIdle =
        mesh.status("node").messages.inFlight === 0 && (await mesh.operations.list()).length === 0;
      const books = isIdle ? await this.readBooks() : undefined;
      if (isIdle && isDeepStrictEqual(books, last)) return books;
      last = books;
    }
    throw new Error(
      `the books did not settle: ${JSON.stringify([mesh.status("node").messages, last])}`,
    );
  }

  /** The totals, which are right only while no payment is under way. A child's dead letter still has its money. */
  async readBooks() {
    const { mesh } = this;
    const books = { money: {}, paid: {}, offices: {} };
    const add = (counts, way, amount) =>
      Object.assign(counts, { [way]: (counts[way] ?? 0) + amount });
    const read = async (name) => {
      const { value } = await mesh.ask(name, { type: "report" }, PATIENT);
      for (const key of ["money", "paid"])
        for (const [way, amount] of Object.entries(value[key])) add(books[key], way, amount);
      if (name.endsWith("office")) books.offices[name] = [value.number, value.announced];
    };
    const readWallet = async (key) => {
      const report = await mesh.get("wallet", key, PATIENT).report();
      for (const field of ["money", "paid"]) add(books[field], "named", report[field]);
    };
    await Promise.all([...this.holders.map(read), ...WALLETS.map(readWallet)]);
    for (const { message, durable } of mesh.deadLetters.list({ limit: 100_000 }))
      if (message?.type === "credit" && message.way === "child" && durable)
        add(books.money, "child", 1);
    return books;
  }
}

/** Outlasts the mesh, and collects what it has got wrong in `violations`. */
export class Auditor {
  violations = [];
  paid = {};
  /** By office: the numbers that it has answered, and those that it has emitted. */
  answered = new Map();
  emitted = new Map();
  /** By office: the events up to this one were before a backup that has been restored. */
  #restoredAt = new Map();

  note(kind, ...facts) {
    if (kind === "books") this.#check(...facts);
    else this.#noteNumber(kind, ...facts);
  }

  #noteNumber(kind, office, number, redelivered) {
    const byOffice = kind === "answer" ? this.answered : this.emitted;
    const seen = byOffice.get(office) ?? new Set();
    if (seen.has(number) && !redelivered)
      this.violations.push(`${kind} ${number} of ${office} came twice`);
    byOffice.set(office, seen.add(number));
  }

  #check({ money, paid, offices }) {
    this.paid = paid;
    for (const [way, total] of Object.entries(money))
      if (total !== 0) this.violations.push(`${way} adds up to ${total}`);
    for (const [office, [number, announced]] of Object.entries(offices)) {
      const emitted = this.emitted.get(office) ?? new Set();
      if (Math.max(...(this.answered.get(office) ?? [])) > number)
        this.violations.push(`an answer of ${office} was undone`);
      if (Math.max(...emitted) > announced)
        this.violations.push(`an event of ${office} was undone`);
      for (let n = (this.#restoredAt.get(office) ?? 0) + 1; n <= announced; n++)
        if (!emitted.has(n)) this.violations.push(`event ${n} of ${office} was lost`);
    }
  }

  /** Call with the first books after a backup was restored, which takes back later answers and events. */
  startOver(books) {
    this.answered.clear();
    this.emitted.clear();
    for (const [office, [, announced]] of Object.entries(books.offices))
      this.#restoredAt.set(office, announced);
    this.#check(books);
  }
}
