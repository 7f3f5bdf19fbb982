import { expect, test } from "vitest";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import { HandoffState, StatesMissingError } from "./handoff-state.ts";

const chunks = [{ from: 0, to: 3, states: [[1, { count: 2 }]] }];
const finished = [256, 7];
const message = { target: 1, origin: 256, sequence: 8, leftMs: Infinity, value: "a", sent: [5] };
const interrupted = { messages: [message], atMs: 1000 };

function store() {
  const values = new Map();
  const bus = {
    keep: async (name, bytes) => Boolean(values.set(name, bytes)),
    kept: async (name) => values.get(name),
  };
  return { values, handoffs: new HandoffState(bus) };
}

test("a handoff carries its interrupted turns, and is incomplete without one", async () => {
  const { values, handoffs } = store();
  await handoffs.leave(0, 4, { chunks, finished, interrupted });
  expect(await handoffs.fetch(0, 4)).toEqual({ chunks, finished, interrupted });
  values.delete("1.2");
  await expect(handoffs.fetch(0, 4)).rejects.toThrow(StatesMissingError);
});

test("its manifest counts the parts without the messages, and a handoff without that count opens", async () => {
  const codec = PayloadCodec.forwarding();
  const released = { 1: [4, 2], "1.0": [4, chunks[0]], "1.1": [4, finished] };
  const { values, handoffs } = store();
  await handoffs.leave(0, 4, { chunks, finished, interrupted });
  for (const [name, list] of Object.entries(released))
    expect(codec.decodeBytes(values.get(name)).slice(0, 2)).toEqual(list);

  values.clear();
  for (const [name, list] of Object.entries(released)) values.set(name, codec.encodeBytes(list));
  expect(await handoffs.fetch(0, 4)).toEqual({ chunks, finished });
});
