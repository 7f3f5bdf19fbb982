import { expect, test } from "vitest";
import { FrameKind } from "../../../../mailbox/frame.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { entryMemory } from "../../../../mailbox/journal-entry.ts";
import { MessageBlock } from "../transport/message-block.ts";
import { EarlyMessages } from "./early-messages.ts";

function add(early: EarlyMessages, id: number, kind: number, bytes: number, deadlineMs = 0): void {
  const block = new MessageBlock();
  const word = block.add(id, 1, kind);
  block.addBody(entryMemory(new ArrayBuffer(bytes)), 0, bytes, new Uint8Array(0));
  Frame.setDeadlineMs(block.doubles, word, deadlineMs);
  early.add(0, { node: "two", block, word, offsetMs: 0 });
}

function takeAll(early: EarlyMessages): { ids: number[]; bytes: number } {
  const taken = { ids: [] as number[], bytes: 0 };
  const messages = early.take(0, ({ block, word }) => {
    taken.ids.push(block.idAt(word));
    taken.bytes = block.length;
  });
  for (const { deliver } of messages) deliver();
  return taken;
}

test("keeps a backlog of over 64 MiB in order", () => {
  const early = new EarlyMessages();
  const ids = Array.from({ length: 70 }, (_, id) => id);
  for (const id of ids) add(early, id, FrameKind.TELL, 1024 * 1024);
  expect(takeAll(early).ids).toEqual(ids);
});

test("frees the asks that their senders have given up", () => {
  const early = new EarlyMessages();
  add(early, 1, FrameKind.TELL, 8, 10);
  for (const id of [2, 3, 4, 5]) add(early, id, FrameKind.ASK, 4096, 10);
  add(early, 6, FrameKind.ASK, 8, 30);
  add(early, 7, FrameKind.ASK, 8);
  early.dropExpired(20);
  const { ids, bytes } = takeAll(early);
  expect(ids).toEqual([1, 6, 7]);
  expect(bytes).toBeLessThan(4096);
});
