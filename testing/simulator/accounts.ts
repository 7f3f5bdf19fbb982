import type { DeadLetter } from "../../base/api/mesh/dead-letter-api.ts";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { type Books, type Entry, isEntry, streamOf } from "./bookkeeper.ts";
import type { Oracle } from "./oracle.ts";

interface Account {
  /** Sequence numbers issued. */
  given: number;
  /** Messages that the mesh has acknowledged. */
  acknowledged: number;
  /** Of these, the ones reported as dead letters. */
  dead: number;
}

/** The name of the stream from outside the mesh to a bookkeeper, at one priority. */
function streamFromOutside(to: number, priority: number): string {
  return `outside/${priority}>${to}`;
}

/** A record, kept outside the mesh, of what was sent to bookkeepers. Their books must agree with it at the end. */
export class Accounts {
  readonly #accounts = new Map<string, Account>();
  /** Dead letters in each stream between bookkeepers. */
  readonly #deadBetween = new Map<string, number>();

  /** The next message of the stream from outside to `to`. */
  next(to: number, priority: number, pass: readonly number[], takesMs: number | undefined): Entry {
    const stream = streamFromOutside(to, priority);
    const account = this.#accountOf(stream);
    return {
      stream,
      n: ++account.given,
      ...(pass.length > 0 && { pass }),
      ...(takesMs !== undefined && { takesMs }),
    };
  }

  /** Records that the mesh has acknowledged a message. */
  acknowledged(to: number, priority: number): void {
    this.#accountOf(streamFromOutside(to, priority)).acknowledged++;
  }

  /** Records a dead letter. */
  dead(letter: DeadLetter): void {
    if (!isEntry(letter.message)) return;
    const { stream } = letter.message;
    const account = this.#accounts.get(stream);
    if (account !== undefined) account.dead++;
    else this.#deadBetween.set(stream, (this.#deadBetween.get(stream) ?? 0) + 1);
  }

  /** Compares the accounts with the books of a settled mesh. `unlisted` dead letters are known only by their count. */
  audit(books: ReadonlyMap<number, Books>, unlisted: number, oracle: Oracle): void {
    let missing = 0;
    let example = "";
    const miss = (stream: string, expected: number, handled: number, dead: number): void => {
      const lost = expected - handled - dead;
      if (lost < 0)
        oracle.accuse("once", `${stream}: ${handled} handled and ${dead} dead of ${expected}`);
      if (lost <= 0) return;
      missing += lost;
      example ||= `${stream}: ${expected} sent, ${handled} handled, ${dead} dead letters`;
    };
    for (const [stream, { acknowledged, dead }] of this.#accounts) {
      const to = Number(stream.slice(stream.indexOf(">") + 1));
      miss(stream, acknowledged, books.get(to)?.handled.get(stream)?.count ?? 0, dead);
    }
    for (const [from, { sent }] of books) {
      for (const [to, count] of sent) {
        const stream = streamOf(from, to);
        const handled = books.get(to)?.handled.get(stream)?.count ?? 0;
        miss(stream, count, handled, this.#deadBetween.get(stream) ?? 0);
      }
    }
    if (missing > unlisted)
      oracle.accuse("lost", `${missing} messages, for example from ${example}`);
  }

  #accountOf(stream: string): Account {
    return getOrCreate(this.#accounts, stream, () => ({ given: 0, acknowledged: 0, dead: 0 }));
  }
}
