import { assert, test } from "vitest";
import { MeshStoppedError } from "../../../../base/api/actor/errors.ts";
import { LongAnswers, MAX_KEPT_BYTES } from "./long-answers.ts";
import { NodeKind } from "./node-message.ts";
import { NodeRpc } from "./node-rpc.ts";

test("an unanswered request does not outlive the mesh that sent it", async () => {
  const timers = new Set<object>();
  const later = (): (() => void) => {
    const timer = {};
    timers.add(timer);
    return () => void timers.delete(timer);
  };
  const rpc = new NodeRpc({ later, send() {} });
  const asked = rpc.ask("two", "who?", []).catch((error) => error);
  rpc.close();
  assert.instanceOf(await asked, MeshStoppedError);
  assert.equal(timers.size, 0);
});

/** Two linked nodes, of which `two` answers `text` with a text of that length. `isLost` may drop a message. */
function linked(isLost = (_message) => false) {
  const timers = new Set<() => void>();
  const later = (_delayMs, act) => {
    timers.add(act);
    return () => void timers.delete(act);
  };
  const sizes: number[] = [];
  const nodes = {};
  for (const name of ["one", "two"]) {
    const send = (to, message) => {
      const [kind, ...fields] = message;
      if (isLost(message)) return;
      sizes.push(message[3]?.length ?? 0);
      queueMicrotask(() =>
        kind === NodeKind.REQUEST
          ? nodes[to].onRequest(name, ...fields)
          : nodes[to].onResponse(...fields),
      );
    };
    nodes[name] = new NodeRpc({ later, send });
  }
  nodes.two.handlers.text = textOf;
  return { ...nodes, timers, sizes };
}

const textOf = (length: number): string => "0123456".repeat(length).slice(0, length);

test("answers of any length arrive whole, in messages that fit, and leave no timer", async () => {
  const { one, timers, sizes } = linked();
  const around = [-6, -5, -4].map((more) => one.maxBytes + more);
  const lengths = [0, ...around, 2 * one.maxBytes - 5, 3_000_000];
  const answers = await Promise.all(lengths.map((length) => one.ask("two", "text", [length])));
  for (const [at, length] of lengths.entries()) assert.isTrue(answers[at] === textOf(length));
  assert.isAtMost(Math.max(...sizes), one.maxBytes);
  assert.equal(timers.size, 0);
});

test("a long answer fails if its node goes midway, and does not outlive that node", async () => {
  const asked = Promise.withResolvers<void>();
  const { one, two, timers } = linked((message) => message[2] === "piece" && !asked.resolve());
  const answer = one.ask("two", "text", [1_000_000]).catch((error) => error);
  await asked.promise;
  one.onNodeGone("two");
  assert.equal((await answer).code, "MESH_NODE_SILENT");
  two.close();
  assert.equal(timers.size, 0);
});

test("a request must fit into one message", async () => {
  const { one } = linked();
  const error = await one.ask("two", "text", [textOf(one.maxBytes)]).catch((each) => each);
  assert.equal(error.code, "MESH_TOO_MUCH");
});

test("the kept answers have a limit, and an answer that is not fetched frees its space", () => {
  let expire = () => {};
  const answers = new LongAnswers((_delayMs, act) => {
    expire = act;
    return () => {};
  });
  const half = new Uint8Array(MAX_KEPT_BYTES / 2 + 1);
  answers.keep("one 1", "text", half);
  assert.throws(() => answers.keep("one 2", "text", half), /text: expected at most/);
  expire();
  assert.throws(() => answers.take("one 1", 0, 1), /was not fetched/);
  answers.keep("one 2", "text", half);
});
