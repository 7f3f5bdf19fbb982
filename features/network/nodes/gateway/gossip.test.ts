import { beforeEach, expect, test } from "vitest";
import { DeadLetterStore } from "../../../../actors/inspection/dead-letters.ts";
import { Incidents } from "../../../../actors/inspection/incidents.ts";
import type { NodeCounts } from "../../../../base/api/mesh/node-api.ts";
import type { MeshStatus } from "../../../../base/api/mesh/status-api.ts";
import type { Incident } from "../../../../base/api/services/incident-api.ts";
import { KpiStats } from "../../../../base/coordination/kpis/kpis.ts";
import { createTopology } from "../../../../base/coordination/topology/topology.ts";
import { Gossip } from "./gossip.ts";
import { RecentNodeEvents } from "./recent-events.ts";

const silent = { debug() {}, info() {}, warn() {}, error() {} };
const COUNTS = { circuits: [], threatList: [] } as unknown as NodeCounts;

interface Node {
  readonly incidents: Incidents;
  readonly desk: Gossip;
  /** Events received from other nodes. */
  readonly heard: readonly string[];
}

function open(name: string): Node {
  const incidents = new Incidents(
    createTopology({ total: 1 }),
    silent,
    { nowMs: () => 0 },
    () => {},
  );
  const letters = new DeadLetterStore({
    topology: createTopology({ sectors: 1 }),
    nowMs: () => 0,
    resend: async () => true,
    onLetter: () => {},
    onWindow: () => {},
  });
  const book = new KpiStats();
  const kpis = (since: number, max?: number) => book.changes(since, 0, max);
  const sources = { name: () => name, origin: name, counts: () => COUNTS, incidents, letters };
  const heard: string[] = [];
  const desk = new Gossip({
    wallOffsetMs: () => 0,
    ...sources,
    kpis,
    events: new RecentNodeEvents(),
    heard: (node, events) => heard.push(...events.map(([event]) => `${node} ${event}`)),
  });
  return { incidents, desk, heard };
}

function happened(node: Node, ...errors: readonly string[]): void {
  for (const error of errors) {
    const incident: Incident = {
      atMs: 1_000,
      subject: "x",
      error,
      decision: "restart",
      delayMs: 0,
    };
    node.incidents.add(incident);
  }
}

/** Delivers the gossip of `from` to `to`, which knows the sender as `key`. */
function tell(from: Node, to: Node, key = "node.one 1", offsetMs = 0): void {
  for (const [, gossip] of from.desk.write(["node.two 1"])) to.desk.read(key, gossip, offsetMs);
}

const errorsAt = ({ desk }: Node): string[] => desk.incidents().map(({ error }) => error);

let one: Node;
let two: Node;
beforeEach(() => {
  one = open("one");
  two = open("two");
});

test("a node receives each item once, including those from before it joined", () => {
  happened(one, "a", "b");
  tell(one, two);
  happened(one, "c");
  tell(one, two);
  tell(one, two);
  expect(errorsAt(two).sort()).toEqual(["a", "b", "c"]);
  expect(two.desk.incidents()[0].node).toBe("one");
  // Items from before the join are not emitted as events.
  expect(two.heard).toEqual(["one incident"]);
});

test("a node that returns after being declared lost resends its history without creating duplicates", () => {
  happened(one, "a");
  tell(one, two);
  one.desk.onNodeGone("node.two 1");
  two.desk.onNodeGone("node.one 1");
  expect(errorsAt(two)).toEqual(["a"]);
  happened(one, "b");
  tell(one, two, "node.one 1-1");
  expect(errorsAt(two).sort()).toEqual(["a", "b"]);
});

test("a live node is remembered however often other nodes join and leave", () => {
  happened(one, "a");
  tell(one, two);
  for (let start = 0; start < 100; start++) {
    const other = open(`other ${start}`);
    tell(other, two, `node.other ${start}`);
    tell(one, two);
    two.desk.onNodeGone(`node.other ${start}`);
  }
  expect(errorsAt(two)).toEqual(["a"]);
});

test("timestamps are converted to the receiver's clock", () => {
  happened(one, "a");
  tell(one, two, "node.one 1", 400);
  expect(two.desk.incidents()[0].atMs).toBe(600);
});

test("a large backlog is sent in parts that each fit in a frame", () => {
  happened(one, ...Array.from({ length: 450 }, (_, i) => `${i} ${"long ".repeat(1_000)}`));
  const sizes: number[] = [];
  for (let i = 0; i < 6; i++) {
    for (const [, gossip] of one.desk.write(["node.two 1"])) {
      sizes.push(gossip.length);
      two.desk.read("node.one 1", gossip, 0);
    }
  }
  expect(errorsAt(two)).toHaveLength(450);
  expect(Math.max(...sizes)).toBeLessThan(200_000);
});

test("the status sums the backlogs of events, and forgets that of a node that is gone", () => {
  const backlog = (agent: string, ageMs: number, more: object) => ({
    ...{ waiting: 2, agents: 1, bytes: 10, failing: 0, failures: 0 },
    ...{ oldest: { agent, name: "alarm", ageMs }, hasListener: true, isFull: false, ...more },
  });
  const counts = { messages: { shed: [0, 0, 0] }, restarts: {}, tasks: { open: [] } };
  const own = backlog("young", 5, { failing: 1, error: "down" });
  const local = { ...counts, events: own } as unknown as MeshStatus;
  const events = backlog("old", 900, { isFull: true });
  two.desk.counts.set("node.one 1", { ...counts, events } as unknown as NodeCounts);
  expect(two.desk.status(local)).toMatchObject({
    events: { waiting: 4, failing: 1, oldest: { agent: "old" }, error: "down", isFull: true },
    eventsByNode: [own, events],
  });
  two.desk.onNodeGone("node.one 1");
  expect(two.desk.status(local).events).toEqual(own);
});
