import * as fc from "fast-check";
import { assert, expect, test } from "vitest";
import type { WordMemory } from "../../../../mailbox/copy.ts";
import {
  FRAME_HASH,
  FRAME_PAYLOAD,
  FRAME_SOURCE,
  FRAME_TARGET,
  FRAME_TYPE,
  FrameFlag,
  FrameKind,
  frameType,
  NOBODY,
} from "../../../../mailbox/frame.ts";
import { bytesOfFirstName, FIRST_NAME_BYTES, firstNameOf } from "../../../../mailbox/origin-id.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import { MessageBlock } from "./message-block.ts";

const ROWS = 100;
const codec = new PayloadCodec();

function described(value: object): Uint8Array<ArrayBuffer> {
  const length = codec.encodeDescribed(value);
  return Uint8Array.from(codec.bytes.subarray(0, length));
}

/** Few enough shapes that they repeat, but too many to all be cached. */
const withShapes = fc
  .tuple(fc.nat(15), fc.nat(2), fc.string())
  .map(([outer, inner, text]) => described({ [`key ${outer}`]: { [`key ${inner}`]: text } }));
const message = fc.record({
  id: fc.maxSafeNat(),
  epoch: fc.nat(),
  target: fc.nat(ROWS - 1),
  payload: fc.oneof(fc.uint8Array({ maxLength: 3_000 }), withShapes),
  sequence: fc.maxSafeNat(),
});
type Message = typeof message extends fc.Arbitrary<infer T> ? T : never;

function write(
  block: MessageBlock,
  { id, epoch, target, payload, sequence }: Message,
  flags = 0,
): void {
  const word = block.add(id, epoch, frameType(FrameKind.TELL, 1, FrameFlag.NAMED | flags));
  block.words[word + FRAME_TARGET] = target;
  block.words[word + FRAME_SOURCE] = NOBODY;
  const source = scratch();
  source.bytes.set(payload);
  block.addBody(source, 0, payload.length, bytesOfFirstName([target, sequence, 0.5]));
}

function scratch(): WordMemory {
  const words = new Int32Array(1_024);
  return { words, bytes: new Uint8Array(words.buffer) };
}

function read(block: MessageBlock): (Message | string)[] {
  const all: (Message | string)[] = [];
  for (let word = block.first; word !== undefined; word = block.next(word)) {
    const fault = block.faultAt(word, ROWS);
    if (fault !== undefined) return [...all, fault];
    const length = block.words[word + FRAME_PAYLOAD];
    const copy = scratch();
    const whole = length + FIRST_NAME_BYTES;
    block.frame = word;
    block.copyTo(copy, 0, whole);
    assert.deepEqual(new Uint8Array(block.bodyAt(word)), copy.bytes.subarray(0, whole));
    const payload = copy.bytes.slice(0, length);
    const target = block.words[word + FRAME_TARGET];
    const [, sequence] = firstNameOf(copy.bytes.subarray(length, whole));
    all.push({ id: block.idAt(word), epoch: block.epochAt(word), target, payload, sequence });
  }
  return all;
}

test("the other node reads the written messages in order, whatever the buffer held before", async () => {
  const [here, there] = [new MessageBlock(), new MessageBlock()];
  await fc.assert(
    fc.property(fc.array(message, { maxLength: 80, size: "max" }), (messages) => {
      here.clear();
      for (const one of messages) write(here, one);
      there.read(here.content);
      expect(read(there)).toEqual(messages);
    }),
  );
});

test("invalid or truncated bytes are never read past their end", async () => {
  const [here, there] = [new MessageBlock(), new MessageBlock()];
  const cut = fc.record({
    messages: fc.array(message, { minLength: 1 }),
    share: fc.double({ min: 0, max: 0.99, noNaN: true }),
  });
  await fc.assert(
    fc.property(cut, fc.uint8Array({ maxLength: 500 }), ({ messages, share }, noise) => {
      here.clear();
      for (const one of messages) write(here, one);
      there.read(here.content.slice(0, Math.floor(here.length * share)));
      const whole = read(there).filter((one) => typeof one !== "string");
      expect(whole).toEqual(messages.slice(0, whole.length));
      there.read(noise);
      read(there);
    }),
  );
});

function twice(flags = 0): MessageBlock {
  const payload = new PayloadCodec();
  const length = payload.encodeDescribed({ ["a long key ".repeat(10)]: 1 });
  const bytes = Uint8Array.from(payload.bytes.subarray(0, length));
  const block = new MessageBlock();
  for (const id of [1, 2])
    write(block, { id, epoch: 1, target: 1, payload: bytes, sequence: id }, flags);
  return block;
}

test("shapes appear once per block, except in durable messages, which are read in place", () => {
  expect(twice().length).toBeLessThan(twice(FrameFlag.DURABLE).length - 100);
});

test("a frame is invalid if it refers to anything but earlier shapes, or is durable and refers to any", () => {
  const block = twice();
  const second = block.next(block.first as number) as number;
  const shapes = block.words[second + FRAME_HASH];
  expect(block.faultAt(second, ROWS)).toBeUndefined();
  for (const at of [-1, shapes + 1, second, 2 ** 30]) {
    block.words[second + FRAME_HASH] = at;
    expect(block.faultAt(second, ROWS)).toBe(`shapes at word ${at}`);
  }
  block.words[second + FRAME_HASH] = shapes;
  block.words[second + FRAME_TYPE] |= FrameFlag.DURABLE << 16;
  expect(block.faultAt(second, ROWS)).toBe(`shapes at word ${shapes}`);
});
