/**
 * The kinds of traffic between nodes and their server: `rows` is agent status, sent to all nodes; `link` is node to
 * node, including messages and gossip; `records` is leases and shared configuration, which the server stores and
 * broadcasts.
 */
export const WORDS = ["rows", "link", "records"] as const;

export type Words = (typeof WORDS)[number];

/** A message count and their bytes, without protocol overhead. */
export interface Carried {
  readonly messages: number;
  readonly bytes: number;
}

export type Traffic = Readonly<Record<Words, Carried>>;

export const NO_TRAFFIC: Traffic = Object.freeze({
  rows: { messages: 0, bytes: 0 },
  link: { messages: 0, bytes: 0 },
  records: { messages: 0, bytes: 0 },
});

/** Adds up the traffic of two connections. */
export function addTraffic(one: Traffic, other: Traffic): Traffic {
  const sum = (words: Words): Carried => ({
    messages: one[words].messages + other[words].messages,
    bytes: one[words].bytes + other[words].bytes,
  });
  return { rows: sum("rows"), link: sum("link"), records: sum("records") };
}

/** Counts a connection's traffic in one direction. */
export class LineMeter {
  #traffic = NO_TRAFFIC;

  count(words: Words, bytes: number): void {
    const one = { ...NO_TRAFFIC, [words]: { messages: 1, bytes } };
    this.#traffic = addTraffic(this.#traffic, one);
  }

  /** The traffic since the last call. */
  read(): Traffic {
    const traffic = this.#traffic;
    this.#traffic = NO_TRAFFIC;
    return traffic;
  }
}
