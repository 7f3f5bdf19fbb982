import { expect, test } from "vitest";
import { FrameFlag } from "../../mailbox/frame.ts";
import { emptyHeader } from "../../mailbox/header.ts";
import { AuthorizedMessage } from "../../mailbox/values/authorized-message.ts";
import { PayloadCodec } from "../../mailbox/values/payload.ts";
import { twoThreads } from "../../test/support/two-threads.ts";
import { FrameRouter } from "./frame-router.ts";

test("a payload that another node reads in place carries its keys, and only the message's own data", async () => {
  const { worker } = await twoThreads({});
  const { codec } = worker.thread;
  const { plan, view } = worker;
  const frames = new FrameRouter(worker.thread, worker.hooks);
  const header = { ...emptyHeader(), target: 0 };
  const encode = (message: unknown, isDurable?: boolean): Buffer => {
    const length = frames.encode(header, message, isDurable);
    return Buffer.from(codec.bytes.slice(0, length));
  };
  const message = { question: "how many", of: [{ question: "which" }] };
  const numbered = encode(message);
  expect(header.flags).toBe(0);

  view.placement[0] = 0;
  const keyed = encode(message);
  expect(header.flags).toBe(FrameFlag.KEYED);
  const stranger = new PayloadCodec();
  stranger.adopt(keyed, keyed.length);
  expect(stranger.decodeOwn(keyed.length)).toEqual(message);
  expect(codec.decodeOwn(keyed.length)).toEqual(message);

  // A repeated turn recognizes its durable sends by their bytes, wherever they are routed now.
  expect(encode(message, true).equals(numbered)).toBe(true);
  expect(header.flags).toBe(0);
  const enclosed = new AuthorizedMessage(["summarise"], undefined, message);
  encode(enclosed);
  expect(header.flags).toBe(0);
  // A message that only its keys would make too long is still sent.
  const many = Array.from({ length: 5000 }, (_, number) => ({ aRatherLongNameOfAField: number }));
  expect(encode(many).length).toBeLessThan(plan.maxPayloadBytes);
  expect(header.flags).toBe(0);

  // If the turn may be repeated on another node, which has different shapes, the bytes are the same there.
  Object.assign(plan, { hasNodes: true });
  for (const each of [message, enclosed]) {
    const length = stranger.encode(each);
    expect(encode(each, true).equals(stranger.bytes.slice(0, length))).toBe(true);
  }
  expect(header.flags).toBe(0);
});
