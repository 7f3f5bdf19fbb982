import { expect, test } from "vitest";
import type { MeshStatus } from "../../base/api/mesh/status-api.ts";
import { diskLines } from "./disk-health.ts";

const linesOf = (journal?: object, uptimeMs = 600_000) =>
  diskLines({ journal, uptimeMs } as MeshStatus);

test("health shows a day's writes, and names a slow disk", () => {
  expect(linesOf()).toEqual([]);
  expect(linesOf({ bytesPerDay: 2 ** 31, syncMs: 4 })).toMatchObject([
    { grade: "ok", found: "writes 2.0 GiB a day at the current rate" },
  ]);
  expect(linesOf({ bytesPerDay: 0 }, 4000)[0].found).toContain("so soon after a start");
  expect(linesOf({ bytesPerDay: 0, syncMs: 500 })).toMatchObject([
    { grade: "attention", found: expect.stringMatching(/^slow: a sync takes 500 ?ms/) },
  ]);
});
