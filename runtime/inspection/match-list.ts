/** Collects the matches of a role that the workers send, and keeps only those that the order and the limit leave. */
import type { RoleFindOptions, RoleMatch } from "../../base/api/mesh/role-queries.ts";
import type { Condition } from "../../features/named/queries/conditions.ts";
import {
  type ByteString,
  encodeScalar,
  HIGHEST,
  utf8Of,
} from "../../features/named/stores/ordered-keys.ts";

interface Ranked {
  readonly match: RoleMatch;
  /** Its encoded value of the field `orderBy`, and that with its address. */
  readonly value: ByteString;
  readonly position: ByteString;
}

/** The result of one query. */
export class MatchList {
  readonly #orderBy: string | undefined;
  readonly #reverse: boolean;
  readonly #limit: number;
  readonly #after: ByteString | undefined;
  readonly #unordered: RoleMatch[] = [];
  readonly #ranked: Ranked[] = [];
  /** The value of the last match within the limit, once there are that many. */
  #last: ByteString | undefined;

  constructor({
    orderBy,
    reverse = false,
    limit = Number.POSITIVE_INFINITY,
    after,
  }: RoleFindOptions) {
    this.#orderBy = orderBy;
    this.#reverse = reverse;
    this.#limit = limit;
    this.#after = after && orderBy && rank(after, orderBy).position;
  }

  /** Whether no further match can change it. */
  get isFull(): boolean {
    return this.#unordered.length >= this.#limit;
  }

  /** What a further match has to meet, so that the workers need not send the others. */
  get conditions(): Condition[] {
    const [field, last] = [this.#orderBy, this.#last];
    if (field === undefined || last === undefined) return [];
    return [{ field, intervals: [this.#reverse ? [last, HIGHEST] : ["", last + HIGHEST]] }];
  }

  add(matches: readonly RoleMatch[]): void {
    const [orderBy, after] = [this.#orderBy, this.#after];
    for (const match of matches) {
      if (orderBy === undefined) this.#unordered.push(match);
      // A field that cannot be compared has no place in the order.
      else if (Object.hasOwn(match.fields, orderBy)) {
        const ranked = rank(match, orderBy);
        if (after === undefined || this.#precedes(after, ranked.position))
          this.#ranked.push(ranked);
      }
    }
    if (this.#ranked.length > 2 * this.#limit) this.#trim();
  }

  /** Call when all matches have been added. */
  finish(): RoleMatch[] {
    if (this.#orderBy === undefined) return this.#unordered.slice(0, this.#limit);
    this.#trim();
    return this.#ranked.map(({ match }) => match);
  }

  #trim(): void {
    const ranked = this.#ranked.sort((a, b) => (a.position < b.position ? -1 : 1));
    if (this.#reverse) ranked.reverse();
    if (ranked.length <= this.#limit) return;
    ranked.length = this.#limit;
    this.#last = ranked.at(-1)?.value;
  }

  #precedes(one: ByteString, other: ByteString): boolean {
    return this.#reverse ? one > other : one < other;
  }
}

function rank(match: RoleMatch, orderBy: string): Ranked {
  const value = encodeScalar(match.fields?.[orderBy] ?? null);
  // Unlike `+`, `join` gives one flat string, which is faster to compare.
  return { match, value, position: [value, utf8Of(match.address)].join("") };
}
