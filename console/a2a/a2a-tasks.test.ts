import { assert, test } from "vitest";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { type Message, ROLE, TASK_STATE } from "../../base/platform/a2a/a2a-sdk.ts";
import { FakeMesh } from "../../test/support/fake-mesh.ts";
import { COMMANDS } from "../cli/commands.ts";
import { Authorizer } from "../operator/authorizer.ts";
import { A2aTasks, MAX_LISTENERS, MAX_TASKS } from "./a2a-tasks.ts";

const authorizer = new Authorizer();
const watch = { authorizer, caller: authorizer.tokenCaller("a2a", "127.0.0.1") };
/** Agents that never finish a task. */
const mesh = Object.assign(Object.create(new FakeMesh().mesh), {
  inbox: { on: () => () => {} },
  delegate: () => new Promise(() => {}),
}) as Mesh;

function message(messageId: string, text = "x"): Message {
  const part = { content: { $case: "text" as const, value: text }, mediaType: "", filename: "" };
  const rest = { metadata: undefined, extensions: [], referenceTaskIds: [] };
  const parts = [{ ...part, metadata: undefined }];
  return { messageId, contextId: "", taskId: "", role: ROLE.user, parts, ...rest };
}

test("the task count is limited: finished tasks are evicted, and with none finished the error names the limit", () => {
  const tasks = new A2aTasks(COMMANDS, () => 0);
  const all = Array.from({ length: MAX_TASKS }, (_, i) =>
    tasks.open(mesh, "", message(`${i}`), watch),
  );
  assert.throws(() => tasks.open(mesh, "", message("more"), watch), /which is the limit/);
  assert.equal(tasks.open(mesh, "", message("7"), watch), all[7], "one that is known is no more");
  tasks.cancel(all[7], watch);
  assert.equal(tasks.find("", all[7].id)?.state, TASK_STATE.canceled);
  assert.equal(tasks.open(mesh, "", message("more"), watch).state, TASK_STATE.working);
  assert.isUndefined(tasks.find("", all[7].id));
  assert.isDefined(tasks.find("", all[6].id));
  tasks.close();
});

test("the stored length of tasks is limited too", () => {
  const tasks = new A2aTasks(COMMANDS, () => 0);
  const long = "x".repeat(1_000_000);
  const open = (i: number) => tasks.open(mesh, "", message(`${i}`, long), watch);
  const kept = Array.from({ length: 68 }, (_, i) => open(i));
  assert.throws(() => open(68), /68 tasks are in progress/);
  tasks.cancel(kept[0], watch);
  tasks.cancel(kept[1], watch);
  open(68);
  assert.isUndefined(tasks.find("", kept[0].id));
  tasks.close();
});

test("the number of waiting clients is limited, and a disconnect frees a place", () => {
  const tasks = new A2aTasks(COMMANDS, () => 0);
  const gone = new AbortController();
  tasks.listen(gone.signal);
  for (let i = 1; i < MAX_LISTENERS; i++) tasks.listen(new AbortController().signal);
  assert.throws(() => tasks.listen(new AbortController().signal), /64 clients are waiting/);
  gone.abort();
  tasks.listen(new AbortController().signal);
});
