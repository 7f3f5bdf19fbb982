import { expect, test, vi } from "vitest";
import { LatestJoins } from "./latest-joins.ts";

test("a connection that joined earlier does not take a name from a later one, until that has left", async () => {
  const attach = vi.fn(async () => ({ detach() {} }));
  const joins = new LatestJoins({ attach });
  const [earlier, later] = [{ replaced: vi.fn() }, { replaced: vi.fn() }];
  const link = await joins.attach("lamp", "porch", [], 2000, later);
  await expect(joins.attach("lamp", "porch", [], 1000, earlier)).rejects.toThrow("joined again");
  expect([earlier.replaced, later.replaced, attach].map((it) => it.mock.calls.length)).toEqual([
    1, 0, 1,
  ]);
  link.detach();
  await joins.attach("lamp", "porch", [], 1000, earlier);
  expect(attach).toHaveBeenCalledTimes(2);
});
