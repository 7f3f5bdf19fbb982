import { expect, test } from "vitest";
import { deadlineError } from "../../../base/api/actor/errors.ts";
import { resultOf } from "../../../base/api/named/call.ts";
import { errorReply } from "./calls.ts";

test("a timeout has one code, whether the caller or the action notices it first", () => {
  const byCaller = { state: 0, waitedMs: 20 };
  const byAction = { state: 1, value: errorReply(deadlineError(), 65_536) };
  for (const answer of [byCaller, byAction])
    expect(() => resultOf(answer, ["lamp:porch", "flash"])).toThrow(
      expect.objectContaining({ code: "MESH_TIMEOUT" }),
    );
});
