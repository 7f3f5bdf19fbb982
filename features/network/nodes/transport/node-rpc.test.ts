import { assert, test } from "vitest";
import { MeshStoppedError } from "../../../../base/api/actor/errors.ts";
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
