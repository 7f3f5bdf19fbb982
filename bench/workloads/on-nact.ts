import assert from "node:assert/strict";
import { dispatch, query, type Ref, spawn, start, stop } from "nact";
import { GROUP, type Prepared, sumBelow, type Workload, xorshift } from "./workload.ts";

const TIMEOUT_MS = 120_000;

/** The actors of one workload in nact, which has one thread and passes references. */
export class Actors {
  readonly system: Ref<never> = start();
  #names = 0;
  #open = 0;
  #sum = 0;
  #resolve: (sum: number) => void = () => {};

  /** Spawns an actor whose state is in the closure of `receive`. */
  add<Message>(receive: (message: Message, self: Ref<Message>) => void): Ref<Message> {
    const handler = (_: undefined, message: Message, ctx: { self: Ref<Message> }): undefined => {
      receive(message, ctx.self);
    };
    return spawn(this.system, handler, `actor-${this.#names++}`);
  }

  /** Calls `begin`, and resolves with the sum of the next `count` calls of {@link done}. */
  until(count: number, begin: () => void): Promise<number> {
    this.#open = count;
    this.#sum = 0;
    return new Promise((resolve) => {
      this.#resolve = resolve;
      begin();
    });
  }

  done(value: number): void {
    this.#sum += value;
    if (--this.#open === 0) this.#resolve(this.#sum);
  }
}

type Run = () => Promise<void>;

/** Starts nact's actors for a workload. */
export function onNact(workload: Workload): Prepared {
  const actors = new Actors();
  const run = prepare(workload, actors);
  return {
    async run() {
      const startMs = performance.now();
      await run();
      return performance.now() - startMs;
    },
    stop: async () => stop(actors.system),
  };
}

function prepare(workload: Workload, actors: Actors): Run {
  switch (workload.kind) {
    case "ring":
      return ring(actors, workload.actors, workload.hops);
    case "counter":
      return counter(actors, workload.messages);
    case "heartbeats":
      return heartbeats(actors, workload.leads, workload.rounds);
    case "asks":
      return asks(actors, workload.actors, workload.each);
    case "cascade":
      return cascade(actors, workload.sectors, workload.rounds);
    default:
      throw new Error(`nact cannot run ${workload.kind}`);
  }
}

function times<Item>(length: number, make: (index: number) => Item): Item[] {
  return Array.from({ length }, (_, index) => make(index));
}

function ring(actors: Actors, size: number, hops: number): Run {
  let count = 0;
  const refs: Ref<{ n: number }>[] = times(size, (i) =>
    actors.add(({ n }: { n: number }) => {
      count++;
      if (n === 0) actors.done(count);
      else dispatch(refs[(i + 1) % size], { n: n - 1 });
    }),
  );
  return async () => {
    count = 0;
    assert.equal(await actors.until(1, () => dispatch(refs[0], { n: hops })), hops + 1);
  };
}

function counter(actors: Actors, of: number): Run {
  return async () => {
    let [count, sum] = [0, 0];
    const ref = actors.add((message: { n: number; of: number }) => {
      sum += message.n;
      if (++count === message.of) actors.done(sum);
    });
    const found = await actors.until(1, () => {
      for (let n = 0; n < of; n++) dispatch(ref, { n, of });
    });
    assert.equal(found, sumBelow(of));
  };
}

function heartbeats(actors: Actors, size: number, rounds: number): Run {
  type Message = { type: "lead" } | { type: "beat"; latency: number; queue: number };
  const leads = times(size, () => {
    const members = times(GROUP, () => {
      let seed = 1;
      return actors.add(({ from }: { from: Ref<Message> }) => {
        seed = xorshift(seed);
        dispatch(from, { type: "beat", latency: seed & 0xffff, queue: seed >>> 28 });
      });
    });
    let beats = 0;
    return actors.add<Message>((message, self) => {
      beats = message.type === "lead" ? 0 : beats + 1;
      if (beats === GROUP * rounds) actors.done(beats);
      else if (beats % GROUP === 0) for (const member of members) dispatch(member, { from: self });
    });
  });
  return async () => {
    const beats = await actors.until(size, () => {
      for (const lead of leads) dispatch(lead, { type: "lead" });
    });
    assert.equal(beats, size * GROUP * rounds);
  };
}

function asks(actors: Actors, size: number, each: number): Run {
  const refs = times(size, () =>
    actors.add(({ n, from }: { n: number; from: Ref<number> }) => dispatch(from, n + 1)),
  );
  return async () => {
    await Promise.all(
      refs.map(async (ref) => {
        for (let n = 0; n < each; n++)
          assert.equal(await query(ref, (from: Ref<number>) => ({ n, from }), TIMEOUT_MS), n + 1);
      }),
    );
  };
}

function cascade(actors: Actors, sectors: number, rounds: number): Run {
  type Message = { from: Ref<Message> } | { acks: number };
  const tree = ([width, ...below]: readonly number[]): Ref<Message> => {
    const children = times(width ?? 0, () => tree(below));
    let [open, acks] = [0, 0];
    let parent: Ref<Message>;
    return actors.add<Message>((message, self) => {
      if ("from" in message) {
        parent = message.from;
        open = children.length;
        acks = open === 0 ? 1 : 0;
        for (const child of children) dispatch(child, { from: self });
      } else {
        open--;
        acks += message.acks;
      }
      if (open === 0) dispatch(parent, { acks });
    });
  };
  const root = tree([sectors, 10, GROUP]);
  const caller = actors.add<Message>((message) => "acks" in message && actors.done(message.acks));
  return async () => {
    for (let round = 0; round < rounds; round++) {
      const acks = await actors.until(1, () => dispatch(root, { from: caller }));
      assert.equal(acks, sectors * 10 * GROUP);
    }
  };
}
