import { assert, describe, test } from "vitest";
import { conflict } from "../../base/api/actor/result.ts";
import { twoThreads } from "../../test/support/two-threads.ts";

const detail = { type: "DATA_CONTRADICTION", expected: 1 } as const;

describe("a conflict is reported to main", () => {
  test("together with the commit that completes its turn, not before", async () => {
    const { main, conflicts, settle } = await twoThreads({ receive: () => conflict(detail) });
    main.outbox.tell(main.view.topology.orchestrator, 3, "hello", undefined, undefined);
    main.cycle();
    assert.isEmpty(conflicts);
    settle();
    assert.lengthOf(conflicts, 1);
    const { agent, news } = conflicts[0];
    assert.equal(agent, 3);
    assert.deepInclude(news, { detail, via: "tell", message: "hello", priority: 1 });
  });

  test("with timestamps later than those of the messages that caused it", async () => {
    const { main, conflicts, settle } = await twoThreads({
      receive: (_state, hops, ctx) => {
        if (hops === 0) return conflict(detail);
        ctx.tell(((ctx.self as number) + 1) % 8, (hops as number) - 1);
        return undefined;
      },
    });
    main.outbox.tell(main.view.topology.orchestrator, 0, 5, undefined, undefined);
    settle();
    const [{ news }] = conflicts;
    let { sequence, source } = news;
    let stamp = news.lamport;
    let steps = 0;
    for (;;) {
      const traced = main.view.traces.find(main.view.placement[source], sequence);
      assert.isDefined(traced);
      assert.isBelow(traced?.lamport ?? stamp, stamp);
      stamp = traced?.lamport ?? 0;
      steps++;
      if (traced?.cause === undefined) break;
      ({ sequence, source } = traced.cause);
    }
    assert.equal(steps, 6);
    assert.match(news.causationId ?? "", /^sector-1\/cluster-2\/agent-2#/);
  });

  test("without the parts that cannot be encoded, and without failing the turn", async () => {
    const odd = { ...detail, received: Symbol("none") };
    const { main, conflicts, settle } = await twoThreads({ receive: () => conflict(odd) });
    main.outbox.tell(main.view.topology.orchestrator, 3, "hello", undefined, undefined);
    settle();
    assert.equal(conflicts[0].news.missing, "its details could not be encoded");
    assert.deepEqual(conflicts[0].news.detail, { type: "DATA_CONTRADICTION" });
  });

  test("even if its detail is invalid, with whatever name it has", async () => {
    const { main, conflicts, settle } = await twoThreads({
      receive: () => conflict(undefined as never),
    });
    main.outbox.tell(main.view.topology.orchestrator, 3, "hello", undefined, undefined);
    settle();
    assert.equal(String(conflicts[0].news.detail.type), "undefined");
  });

  test("only as a count when the lane is full, which the next report includes", async () => {
    const { main, worker, conflicts, settle } = await twoThreads({
      receive: () => conflict(detail),
    });
    const tell = worker.outbox.posts.conflict.bind(worker.outbox.posts);
    worker.outbox.posts.conflict = () => false;
    for (const agent of [1, 2, 3])
      main.outbox.tell(main.view.topology.orchestrator, agent, "hello", undefined, undefined);
    settle();
    assert.isEmpty(conflicts);
    worker.outbox.posts.conflict = tell;
    for (const agent of [4, 5])
      main.outbox.tell(main.view.topology.orchestrator, agent, "hello", undefined, undefined);
    settle();
    assert.deepEqual(
      conflicts.map(({ news }) => news.unnamed),
      [3, undefined],
    );
  });
});
