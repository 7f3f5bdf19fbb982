import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import type { Delivery } from "../../../base/api/named/devices.ts";
import { systemClock } from "../../../base/platform/clock.ts";
import { MemoryStore } from "../../named/stores/memory-store.ts";
import { KeyRecords, type KeyStore } from "../devices/key-records.ts";
import { SentRequests } from "./sent-requests.ts";

const FIXTURE = new URL("../../../test/fixtures/sent-record-1.json", import.meta.url);

/** The record of one service, as a new process opens it. */
function open(store: KeyStore, isRestored = false): SentRequests {
  const records = new KeyRecords(store);
  const readSent = (name: string) => records.sent<never>(name);
  return new SentRequests("service:auth", { clock: systemClock, readSent, isRestored });
}

const message = (id: string): Delivery => ({ id, act: true, isInherited: true });
const operation = (id: string): Delivery => ({
  ...message(id),
  isShared: true,
  untilMs: systemClock.nowMs() + 3_600_000,
});
const keyed = (createdMs: number): Delivery => ({
  id: "any",
  act: true,
  requestKey: { id: `key ${createdMs}`, createdMs, isRepeat: true },
});
const range = (from: number, to: number): number[] =>
  Array.from({ length: to - from }, (_, i) => from + i);

test("a record of format 1 is read", async () => {
  const store = new MemoryStore();
  const record = readFileSync(FIXTURE);
  await store.swap([{ name: "#sent.service:auth", expected: undefined, record }]);
  const sent = open(store);
  const known = [message("message"), operation("operation"), keyed(1)];
  for (const each of known) expect(await sent.mayHaveArrived(each)).toBe(true);
  for (const each of [message("other"), operation("other"), keyed(2)])
    expect(await sent.mayHaveArrived(each)).toBe(false);
});

test("of two nodes only one may send a request, and another may once that is withdrawn", async () => {
  const store = new MemoryStore();
  const nodes = [open(store), open(store)];
  const claims = nodes.map((node) => node.claim(message("m")));
  expect(await Promise.all(claims.map(({ isGranted }) => isGranted))).toEqual([true, false]);
  claims[1].withdraw();
  expect(await nodes[1].mayHaveArrived(message("m"))).toBe(true);
  claims[0].withdraw();
  await nodes[0].settled;
  expect(await nodes[1].claim(message("m")).isGranted).toBe(true);
});

test("a request that the record has forgotten is never sent again", async () => {
  const store = new MemoryStore();
  const first = open(store);
  for (const i of range(1, 200)) await first.claim(keyed(i)).isGranted;
  for (const i of range(1, 70)) await first.claim(operation(`${i}`)).isGranted;
  for (const sent of [first, open(store)]) {
    expect(await sent.claim(keyed(1)).isGranted).toBe(false);
    expect(await sent.claim(operation("1")).isGranted).toBe(false);
  }
});

test("many runs that resume in any order all send their requests", async () => {
  const store = new MemoryStore();
  const first = open(store);
  for (const i of range(1, 200)) await first.claim(keyed(i)).isGranted;
  const second = open(store);
  for (const i of range(200, 500).reverse())
    expect(await second.claim(keyed(i)).isGranted).toBe(true);
});

test("a claim whose write fails counts as not sent, even if the write took effect", async () => {
  const store = new MemoryStore();
  const swap = store.swap.bind(store);
  let isFailing = true;
  store.swap = async (swaps) => {
    const results = await swap(swaps);
    if (isFailing) throw new Error("the connection was lost");
    return results;
  };
  const sent = open(store);
  await expect(sent.claim(message("m")).isGranted).rejects.toThrow("lost");
  isFailing = false;
  expect(await sent.claim(message("m")).isGranted).toBe(true);
});

test("after a restore, any repeated request may have been sent", async () => {
  const sent = open(new MemoryStore(), true);
  expect(await sent.mayHaveArrived(message("m"))).toBe(true);
  expect(await sent.claim({ id: "new", act: true }).isGranted).toBe(true);
});
