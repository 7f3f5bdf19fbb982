/** Returned by `pop` and similar methods when there is no message. */
export const EMPTY = 0;

const PRIORITIES = 4;

/**
 * The mailboxes of all agents on a thread: four priority queues of custody slots per agent. Each queue is a linked list
 * of pooled nodes. An empty mailbox therefore costs 32 bytes and a message 12, and one slot (an operation for many
 * agents) can be in many mailboxes. The lists are private memory: a successor rebuilds them from custody.
 */
export class Mailboxes {
  /** Waiting messages and bytes per agent. These are registry columns, so senders can read them. */
  readonly depth: Int32Array;
  readonly heldBytes: Int32Array;
  readonly #heads: Int32Array;
  readonly #tails: Int32Array;
  #slots: Int32Array;
  #nexts: Int32Array;
  #sizes: Int32Array;
  #freeNode = 0;
  #nodes = 1;

  constructor(rows: number, depth: Int32Array, heldBytes: Int32Array) {
    this.depth = depth;
    this.heldBytes = heldBytes;
    this.#heads = new Int32Array(rows * PRIORITIES);
    this.#tails = new Int32Array(rows * PRIORITIES);
    this.#slots = new Int32Array(1024);
    this.#nexts = new Int32Array(1024);
    this.#sizes = new Int32Array(1024);
  }

  /** Appends `slot` to the agent's queue for `priority`. `bytes` counts against the mailbox limit. */
  push(agent: number, priority: number, slot: number, bytes: number): void {
    const node = this.#takeNode(slot, bytes);
    const queue = agent * PRIORITIES + priority;
    const tail = this.#tails[queue];
    if (tail === 0) this.#heads[queue] = node;
    else this.#nexts[tail] = node;
    this.#tails[queue] = node;
    this.depth[agent]++;
    this.heldBytes[agent] += bytes;
  }

  /** Prepends `slot` to the agent's queue for `priority`. Used to unstash messages. */
  pushFront(agent: number, priority: number, slot: number, bytes: number): void {
    const node = this.#takeNode(slot, bytes);
    const queue = agent * PRIORITIES + priority;
    const head = this.#heads[queue];
    this.#nexts[node] = head;
    this.#heads[queue] = node;
    if (head === 0) this.#tails[queue] = node;
    this.depth[agent]++;
    this.heldBytes[agent] += bytes;
  }

  /** The slot of the oldest message of the highest priority, or EMPTY. */
  pop(agent: number): number {
    const first = agent * PRIORITIES;
    for (let queue = first + 3; queue >= first; queue--) {
      if (this.#heads[queue] !== 0) return this.#popQueue(agent, queue);
    }
    return EMPTY;
  }

  /** The slot that {@link pop} would return, without removing it. */
  peek(agent: number): number {
    const first = agent * PRIORITIES;
    for (let queue = first + 3; queue >= first; queue--) {
      const node = this.#heads[queue];
      if (node !== 0) return this.#slots[node];
    }
    return EMPTY;
  }

  /** Whether a message of priority 3 waits for the agent. */
  isUrgent(agent: number): boolean {
    return this.#heads[agent * PRIORITIES + 3] !== 0;
  }

  /** Removes the oldest message of exactly this priority and returns its slot, or EMPTY. */
  popOldest(agent: number, priority: number): number {
    const queue = agent * PRIORITIES + priority;
    return this.#heads[queue] === 0 ? EMPTY : this.#popQueue(agent, queue);
  }

  /** Removes the agent's first message that `matches` and returns its slot, or EMPTY. */
  remove(agent: number, matches: (slot: number) => boolean): number {
    for (let queue = agent * PRIORITIES; queue < (agent + 1) * PRIORITIES; queue++) {
      let before = 0;
      let node = this.#heads[queue];
      for (; node !== 0 && !matches(this.#slots[node]); node = this.#nexts[node]) before = node;
      if (node === 0) continue;
      if (before !== 0) {
        // Move the node to the front so that it can be popped.
        this.#nexts[before] = this.#nexts[node];
        if (this.#tails[queue] === node) this.#tails[queue] = before;
        this.#nexts[node] = this.#heads[queue];
        this.#heads[queue] = node;
      }
      return this.#popQueue(agent, queue);
    }
    return EMPTY;
  }

  #popQueue(agent: number, queue: number): number {
    const node = this.#heads[queue];
    const next = this.#nexts[node];
    this.#heads[queue] = next;
    if (next === 0) this.#tails[queue] = 0;
    this.depth[agent]--;
    this.heldBytes[agent] -= this.#sizes[node];
    this.#nexts[node] = this.#freeNode;
    this.#freeNode = node;
    return this.#slots[node];
  }

  #takeNode(slot: number, bytes: number): number {
    let node = this.#freeNode;
    if (node !== 0) {
      this.#freeNode = this.#nexts[node];
    } else {
      if (this.#nodes === this.#slots.length) this.#grow();
      node = this.#nodes++;
    }
    this.#slots[node] = slot;
    this.#sizes[node] = bytes;
    this.#nexts[node] = 0;
    return node;
  }

  /** Growth is limited by custody: one node per stored message, and one per agent for each operation. */
  #grow(): void {
    this.#slots = doubled(this.#slots);
    this.#nexts = doubled(this.#nexts);
    this.#sizes = doubled(this.#sizes);
  }
}

function doubled(column: Int32Array): Int32Array {
  const larger = new Int32Array(column.length * 2);
  larger.set(column);
  return larger;
}
