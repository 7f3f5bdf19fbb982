import { assert, expect, test } from "vitest";
import type { ControlSender } from "../../../../actors/messaging/control-sender.ts";
import type { Request } from "../../../../actors/thread/control-requests.ts";
import { MeshStoppedError } from "../../../../base/api/actor/errors.ts";
import { RouteMark } from "../../../../base/coordination/routing/routes.ts";
import { twoThreads } from "../../../../test/support/two-threads.ts";
import { NodeGateway } from "./node-gateway.ts";
import { RemoteRows } from "./remote-rows.ts";
import { SectorMap } from "./sector-map.ts";
import { SectorMigration } from "./sector-migration.ts";

const SECTOR = 1;
const STATES = [{ from: 4, to: 6, states: [[4, "of the lost node"]] as const }];

/**
 * Takes over a sector with this worker response. Returns the commands sent, and whether the node then hosts the
 * sector.
 */
async function takeOver(
  answer: (updateConfig: number) => unknown,
  holds = (_orders: number): boolean => true,
): Promise<{ readonly config: readonly string[]; readonly isHere: boolean }> {
  const { main } = await twoThreads({});
  const map = new SectorMap(main.view, main.plan.threads);
  map.place(SECTOR, false);
  const rows = new RemoteRows(main.plan, main.view, map, () => {});
  const gateway = new NodeGateway(
    {
      thread: main.thread,
      hooks: main.hooks,
      payloadReader: main.payloadReader,
      outbox: main.outbox,
      replyRouter: main.replyRouter,
      asks: main.asks,
      deadLetterRouter: main.deadLetterRouter,
    },
    map,
    rows,
    { wanted() {}, onAcksPending() {} },
  );
  const config: string[] = [];
  const ask = async (_lead: number, { verb }: Request): Promise<unknown> => {
    config.push(verb);
    return answer(config.length);
  };
  const requests = { ask } as unknown as ControlSender;
  const later = (): never => assert.fail("nothing is to be waited for");
  const moves = new SectorMigration({ thread: main.thread, requests, later, map, rows, gateway });
  const barrier = { isComplete: true, collectRest: async () => {}, takeRecovered: () => [] };
  const earlierSends = new Promise<void>(() => {});
  const tenure = {
    holds: () => holds(config.length),
    settle: async () => true,
    barrier,
    earlierSends,
  };
  await moves.takeOver(SECTOR, 1, STATES, tenure);
  return { config, isHere: map.isHere(SECTOR) };
}

test("no agent starts before its worker has loaded its state, however often the worker is replaced", async () => {
  const { config, isHere } = await takeOver((updateConfig) => (updateConfig < 9 ? undefined : {}));
  const commands = config.filter((verb) => verb !== "forwarding");
  assert.deepEqual(commands, [...Array(9).fill("adopt"), "move-in", "move-in"]);
  assert.isTrue(isHere);
});

test("a sector that moves to another node before its states are loaded does not start", async () => {
  const { config, isHere } = await takeOver(
    () => undefined,
    (count) => count < 3,
  );
  assert.deepEqual(config, ["adopt", "adopt", "adopt"]);
  assert.isFalse(isHere);
});

test("a sector does not start if the mesh stops while its states are loading", async () => {
  const { config, isHere } = await takeOver(() => Promise.reject(new MeshStoppedError()));
  assert.deepEqual(config, ["adopt"]);
  assert.isFalse(isHere);
});

/** A migration of a sector that runs here, whose worker answers with `answer`. */
async function departing(
  answer: (request: Request, moves: SectorMigration) => unknown,
  progress = () => ({ forwarded: 0, waiting: 0 }),
) {
  const { main } = await twoThreads({});
  const map = new SectorMap(main.view, main.plan.threads);
  const rows = new RemoteRows(main.plan, main.view, map, () => {});
  const gateway = new NodeGateway(
    {
      thread: main.thread,
      hooks: main.hooks,
      payloadReader: main.payloadReader,
      outbox: main.outbox,
      replyRouter: main.replyRouter,
      asks: main.asks,
      deadLetterRouter: main.deadLetterRouter,
    },
    map,
    rows,
    { wanted() {}, onAcksPending() {} },
  );
  const seen = { verbs: [], kept: [], looks: 0 };
  const ask = async (_lead: number, request: Request): Promise<unknown> => {
    seen.verbs.push(request.verb);
    return request.verb === "forwarding" ? progress() : answer(request, moves);
  };
  const later = (_ms: number, act: () => void): (() => void) => {
    seen.looks++;
    act();
    return () => {};
  };
  const requests = { ask } as unknown as ControlSender;
  const events = { isWorking: () => false, hasOfChildren: () => false };
  const { thread } = main;
  const departedSends = { begin() {} };
  const moves = new SectorMigration({
    thread,
    requests,
    later,
    map,
    rows,
    gateway,
    events,
    departedSends,
  });
  map.place(SECTOR, true);
  const giveUp = (keep = async (states) => void seen.kept.push(states)) =>
    moves.giveUp(SECTOR, { drainMs: 60_000, keep, onPhase() {} });
  return { main, moves, seen, giveUp };
}

test("messages queued for an individually frozen agent do not block the rest of its sector", async () => {
  const { main, seen, giveUp } = await departing(() => ({ states: [] }));
  main.view.registry.queueDepth[4] = 1;
  main.view.routes.marks[4] = RouteMark.FROZEN;
  await giveUp();
  assert.equal(seen.looks, 2);
});

test("a handover waits until the worker has forwarded the backlog, unless that stalls", async () => {
  for (const [limit, expected] of [
    [1_000, 500],
    [300, 300],
  ]) {
    let forwarded = -1;
    const progress = () => {
      forwarded = Math.min(forwarded + 1, limit);
      // The backlogs of other sectors keep the queue long.
      return { forwarded, waiting: 500 };
    };
    await (await departing(() => ({ states: [] }), progress)).giveUp();
    assert.equal(forwarded, expected);
  }
});

test.each([
  ["the mesh stops", () => Promise.reject(new MeshStoppedError())],
  [
    "one state cannot be read",
    ({ from, to }) => (from <= 5 && 5 < to ? Promise.reject(new Error("bad")) : { states: [] }),
  ],
  [
    "a worker answers while it stops",
    (_, moves) => {
      moves.abandon();
      return { states: [] };
    },
  ],
])("a handover stores nothing and stops no agent if %s", async (_, answer) => {
  const { seen, giveUp } = await departing(answer);
  await expect(giveUp()).rejects.toThrow();
  assert.deepEqual(seen.kept, []);
  assert.notInclude(seen.verbs, "move-out");
});

test("a sector whose states could not be stored keeps its agents, until it is evicted", async () => {
  const { moves, seen, giveUp } = await departing(({ from }) => ({ states: [[from, "state"]] }));
  await expect(giveUp(() => Promise.reject(new Error("no lease")))).rejects.toThrow("no lease");
  assert.notInclude(seen.verbs, "move-out");
  assert.lengthOf(await moves.evict(SECTOR), 2);
  assert.include(seen.verbs, "move-out");
});
