import { expect, test, vi } from "vitest";
import { type ChatHandle, ChatOutbox } from "./outbox.ts";

function open(send = vi.fn(async (_) => {})) {
  const chat = { send, regenerate: vi.fn(async () => {}) };
  const texts = () => send.mock.calls.map(([{ parts }]) => parts.at(-1).text);
  return { chat, texts, outbox: new ChatOutbox(chat as unknown as ChatHandle) };
}

test("messages leave in order, although the first has a file to read, and without waiting for each other", async () => {
  const { chat, texts, outbox } = open(vi.fn(() => new Promise(() => {})));
  void outbox.sendMessage({
    text: "one",
    files: [new File(["hi"], "a.txt", { type: "text/plain" })],
  });
  void outbox.sendMessage({ text: "two" });
  await expect.poll(texts).toEqual(["one", "two"]);
  expect(chat.send.mock.calls[0][0].parts[0].url).toBe("data:text/plain;base64,aGk=");
  expect([outbox.state.unsent.length, outbox.state.openRequests]).toEqual([2, 2]);
});

test("a message that fails stays, and regenerate sends it again with its id", async () => {
  const { chat, outbox } = open();
  chat.send.mockRejectedValueOnce(new Error("offline"));
  await outbox.sendMessage({ text: "one" });
  expect([outbox.state.error?.message, outbox.state.unsent.length]).toEqual(["offline", 1]);
  await outbox.regenerate();
  expect(chat.send.mock.calls[1]).toEqual(chat.send.mock.calls[0]);
  expect(outbox.state).toMatchObject({ error: undefined, unsent: [], openRequests: 0 });
  await outbox.regenerate();
  expect([chat.send.mock.calls.length, chat.regenerate.mock.calls.length]).toEqual([2, 1]);
});
