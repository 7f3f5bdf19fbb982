// Transfers between accounts over HTTP, with a record of the acknowledged ones outside the machine.
import { pause, until } from "../support/waiting.ts";
import { MAX_WAIT_MS } from "./virtual-machine.ts";

const ACCOUNTS = 16;

/** For the end of the starter's `kinds.js`. Lists of ids show a loss and a repeat that would cancel out in a balance. */
export const ACCOUNT_KIND = `
export const account = defineKind({
  state: () => ({ sent: [], received: [] }),
  allow: () => true,
  actions: {
    entries: { read: (ctx) => ctx.state },
    receive: (ctx, id) => void ctx.state.received.push(id),
    transfer(ctx, to, id) {
      ctx.state.sent.push(id);
      ctx.get(account, to, { oneWay: true }).receive(id);
    },
  },
});
`;

type Entries = Record<"sent" | "received", number[]>;

export class MachineLedger {
  readonly acknowledged: number[] = [];
  /** The number of answers that asked for a retry. */
  refusals = 0;
  readonly #url: string;
  readonly #errors: string[] = [];
  #nextId = 0;

  constructor(port: number) {
    this.#url = `http://127.0.0.1:${port}/mesh/account`;
  }

  /** The result of a call, or undefined if the call has to be retried. */
  async #post(path: string, args: unknown[], headers = {}): Promise<string | undefined> {
    const signal = AbortSignal.timeout(MAX_WAIT_MS);
    try {
      const request = { method: "POST", body: JSON.stringify(args), headers, signal };
      const response = await fetch(`${this.#url}/${path}`, request);
      const text = await response.text();
      if (response.ok) return text;
      if ([429, 503, 504].includes(response.status)) this.refusals++;
      else this.#errors.push(`${path}: ${response.status} ${text}`);
    } catch {
      if (signal.aborted) this.#errors.push(`${path}: no answer`);
    }
    await pause(2000);
    return undefined;
  }

  /** Runs `fault` while each account makes transfers, and waits until every transfer is acknowledged. */
  async underLoad(fault: () => Promise<void>): Promise<void> {
    let isOver = false;
    let isAbandoned = false;
    let running = ACCOUNTS;
    const client = async (from: number): Promise<void> => {
      while (!isOver) {
        const id = this.#nextId++;
        const key = { "idempotency-key": `${id}` };
        while (!(await this.#post(`${from}/transfer`, [`${id % ACCOUNTS}`, id], key)))
          if (isAbandoned) return;
        this.acknowledged.push(id);
      }
      running--;
    };
    for (let from = 0; from < ACCOUNTS; from++) void client(from);
    try {
      await this.#progress();
      await fault();
      await this.#progress();
      isOver = true;
      await until("the last transfers", () => running === 0, MAX_WAIT_MS);
    } finally {
      isOver = isAbandoned = true;
    }
  }

  async #progress(): Promise<void> {
    const goal = this.acknowledged.length + 200;
    await until("200 transfers", () => this.acknowledged.length >= goal, MAX_WAIT_MS);
  }

  async #entries(): Promise<Entries[]> {
    const read = (key: number): Promise<string | undefined> =>
      until(`account:${key}`, () => this.#post(`${key}/entries`, []), MAX_WAIT_MS);
    const texts = await Promise.all(Array.from({ length: ACCOUNTS }, (_, key) => read(key)));
    return texts.map((text) => JSON.parse(text ?? ""));
  }

  /** Counts the transfers that are missing or repeated on either side. Rejects if a call has failed. */
  async audit(): Promise<{ lost: number; twice: number }> {
    let sides: number[][] = [];
    // A read may overtake the last one-way calls.
    for (let attempt = 0; attempt < 30; attempt++) {
      const all = await this.#entries();
      sides = [all.flatMap(({ sent }) => sent), all.flatMap(({ received }) => received)];
      if (sides[1].length >= sides[0].length) break;
      await pause(1000);
    }
    if (this.#errors.length > 0) throw new Error(this.#errors[0]);
    const sets = sides.map((ids) => new Set(ids));
    return {
      lost: this.acknowledged.filter((id) => sets.some((ids) => !ids.has(id))).length,
      twice: sides.reduce((sum, ids, side) => sum + ids.length - sets[side].size, 0),
    };
  }
}
