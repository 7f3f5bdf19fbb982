// What an agent keeps outside its snapshot, when `restore` replaces its state.
import { expect, test } from "vitest";
import { createMesh } from "../support/mesh.ts";

const start = (options = {}) =>
  createMesh({
    agent: new URL("../agents/door-and-poller.mjs", import.meta.url),
    tree: { hall: { agents: { door: 1, poller: 1 } } },
    workers: 1,
    log: "silent",
    ...options,
  });

function countLoops(mesh): Promise<unknown> {
  mesh.tell("hall/poller", "end");
  return new Promise((resolve) => mesh.on("emit", ({ value }) => resolve(value)));
}

test("a reload returns the stash, and adds no loop to one that waits in a timer", async () => {
  await using mesh = await start();
  for (const message of ["lock", 1, 2]) mesh.tell("hall/door", message);
  await mesh.ask("hall/door", "get");
  await mesh.reload();
  await mesh.reload();
  mesh.tell("hall/door", 3);
  expect((await mesh.ask("hall/door", "get")).value).toEqual([1, 2, 3]);
  expect(await countLoops(mesh)).toBe(1);
});

test("a start from a snapshot adds no loop to the one in its timer", async () => {
  const first = await start();
  await first.ask("hall/poller", "get");
  const { cut } = await first.liveCut();
  await first.stop();
  await using mesh = await start({ from: cut });
  expect(await countLoops(mesh)).toBe(1);
});
