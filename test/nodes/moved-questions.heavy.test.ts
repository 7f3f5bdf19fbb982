// Questions to people while the asking agents move between nodes, and nodes join and leave.

import { assert, beforeEach, describe, test } from "vitest";
import type { MeshError } from "../../base/api/actor/errors.ts";
import type { AdapterService } from "../../base/api/mesh/agent-api.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { InboxItem } from "../../base/api/services/conflict-api.ts";
import { promised } from "../../base/api/services/conflict-log.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { createLog } from "../../base/platform/logging/log.ts";
import { systemLater } from "../../base/platform/scheduler.ts";
import { attend } from "../../features/network/adapters/human/human-agent.ts";
import {
  type DistributedInbox,
  distributedInbox,
} from "../../features/network/nodes/services/inbox.ts";
import { ConflictRecorder } from "../../supervisors/conflicts/conflict-recorder.ts";
import { QuestionInbox } from "../../supervisors/conflicts/human-inbox.ts";
import { MemoryLog } from "../../supervisors/conflicts/store/memory-log.ts";
import { LinkedNodes } from "../support/linked-nodes.ts";
import { until } from "../support/mesh.ts";

interface Node {
  readonly inbox: DistributedInbox;
  readonly desk: AdapterService;
}

let nodes: LinkedNodes;

function start(name: string): Node {
  const log = promised(new MemoryLog());
  const nowMs = (): number => Date.now();
  const ports = { onTrouble() {}, onRecovery() {}, onRefusal() {} };
  const recorder = new ConflictRecorder(log, nowMs, systemLater, ports);
  recorder.begin(0);
  const own = new QuestionInbox({ log, recorder, nowMs, newId: () => `of-${name}` });
  const soon = (ms: number, act: () => void): (() => void) => systemLater(ms / 100, act);
  const inbox = distributedInbox(own, nodes.join(name), soon);
  const host = {
    module: 0,
    shared: new SharedArrayBuffer(0),
    log: createLog({ level: "silent" } as never),
    clock: systemClock,
  };
  // These nodes have no mailboxes, so they never emit a dead letter.
  const mesh = { inbox, on: () => () => {} } as unknown as Mesh;
  return { inbox, desk: attend(mesh, {}, host) };
}

const PAY = { itemId: "pay", kind: "ask", text: "Pay?", withinMs: 60_000 };

describe("a question to a person", () => {
  let a: Node;
  let b: Node;
  beforeEach(() => {
    nodes = new LinkedNodes();
    [a, b] = [start("a"), start("b")];
  });

  const ask = (node: Node): Promise<InboxItem> =>
    node.desk.call?.({ question: PAY }) as Promise<InboxItem>;
  const listed = async (node: Node, options = {}): Promise<string[]> =>
    (await node.inbox.list(options)).map(({ itemId }) => itemId);

  test("is asked once, and the answer reaches the agent after it has moved", async () => {
    void ask(a);
    await until("it is open", async () => (await listed(a)).length === 1);
    const moved = ask(b);
    assert.deepEqual(await listed(b), ["pay"]);
    assert.deepEqual(
      [await listed(a, { here: true }), await listed(b, { here: true })],
      [["pay"], []],
    );
    await a.inbox.approve("pay", { by: "anna" });
    assert.deepInclude(await moved, { state: "approved", decidedBy: "anna" });
    assert.isEmpty([...(await listed(a)), ...(await listed(b))]);
  });

  test("is asked again when its node is lost; when that node returns, the two are merged", async () => {
    void ask(a);
    await until("it is open", async () => (await listed(a)).length === 1);
    const [{ deadlineMs }] = await a.inbox.list();
    const moved = ask(b);
    await b.inbox.show("pay");
    nodes.alive.delete("a");
    await until("it is open at b", async () => (await listed(b, { here: true })).length === 1);
    assert.approximately((await b.inbox.list())[0].deadlineMs ?? 0, deadlineMs ?? 0, 5);
    nodes.alive.add("a");
    assert.deepEqual(await listed(b), ["pay"]);
    assert.deepEqual(
      [await listed(a, { here: true }), await listed(b, { here: true })],
      [["pay"], []],
    );
    await a.inbox.deny("pay", { by: "bert", comment: "too much" });
    assert.deepInclude(await moved, { state: "denied", decidedBy: "bert" });
    assert.isEmpty([...(await listed(a)), ...(await listed(b))]);
  });

  test("decided while a node was offline is also decided on that node when it returns", async () => {
    const waiting = ask(a);
    await until("it is open", async () => (await listed(a)).length === 1);
    nodes.alive.delete("a");
    void ask(b);
    await until("it is open at b", async () => (await listed(b)).length === 1);
    await b.inbox.approve("pay", { by: "anna", comment: "seen" });
    nodes.alive.add("a");
    await a.inbox.catchUpWith(new Map([["b", "b, started once"]]));
    const item = await waiting;
    assert.deepInclude(item, { state: "approved", decidedBy: "anna" });
    assert.equal(item.comments.at(-1)?.text, "seen");
    const late = await a.inbox.deny("pay").catch((error: MeshError) => error);
    assert.equal((late as MeshError).code, "MESH_DECIDED");
  });
});
