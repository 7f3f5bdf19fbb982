import { expect, test } from "vitest";
import { Mailboxes } from "./mailboxes.ts";
import { RunQueue } from "./run-queue.ts";

test("a few agents can be hurried past a flood, which is still served in turn", () => {
  const rows = 2000;
  const queue = new RunQueue(rows, new Mailboxes(rows, new Int32Array(rows), new Int32Array(rows)));
  expect(queue.isFlooded).toBe(false);
  for (let agent = 0; agent < rows; agent++) queue.push(agent);
  expect(queue.isFlooded).toBe(true);
  for (let agent = 1500; agent < rows; agent++) queue.hurry(agent);
  expect(queue.length).toBe(rows + 64);
  expect(Array.from({ length: 4 }, () => queue.shift())).toEqual([1500, 0, 1501, 1]);
});
