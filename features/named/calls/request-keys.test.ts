import { expect, test } from "vitest";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { type Answer, ready } from "../../../base/api/actor/result.ts";
import { errorReply } from "./calls.ts";
import { askService, splitRequestKey } from "./request-keys.ts";

const KEY = { id: "k", createdMs: 1 };
const UNCERTAIN = errorReply(new MeshError("MESH_CALL_UNCERTAIN", "node b was lost"), 10_000);
const LOST = ready({ ...UNCERTAIN, isNodeLost: true });
/** An error of the request itself, whatever its text says. */
const SENT = ready(UNCERTAIN);

test.each<[string, Answer[], Answer]>([
  ["the next node sends it", [LOST, ready(7)], ready(7)],
  ["the next node knows that it was sent", [LOST, SENT], SENT],
  ["the next node does not answer", [LOST, { state: 0, waitedMs: 1 }], LOST],
])("a request is repeated with its key after its node was lost: %s", async (_, answers, result) => {
  const sent: unknown[] = [];
  const ask = async (message: unknown) => answers[sent.push(splitRequestKey(message)) - 1];
  expect(await askService(ask, ["service:a", "pay"], KEY)).toEqual(result);
  expect(sent).toEqual([
    [KEY, ["service:a", "pay"]],
    [{ ...KEY, isRepeat: true }, ["service:a", "pay"]],
  ]);
});
