// The file `journal/database-mark`, with and without `sentCount`.
import { expect, test } from "vitest";
import { readMark } from "../../features/network/nodes/postgres/mark-file.ts";
import { fixturePath } from "../support/fixtures.ts";

test("a mark without sentCount has sent nothing beyond its count", () => {
  expect(readMark(fixturePath("database-mark"))).toMatchObject({ count: 14, sentCount: 14 });
  expect(readMark(fixturePath("sent-count"))).toMatchObject({ count: 14, sentCount: 15 });
});
