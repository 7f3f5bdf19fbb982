import { expect, onTestFinished } from "vitest";
import { connectNats } from "../../base/platform/nats-transport.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("nats-server");

test("an error of a socket that the client has closed is no uncaught exception", async () => {
  const nats = await NatsServer.start();
  onTestFinished(() => nats.stop());
  const connection = await connectNats("nats", "", [nats.url], {}, { reconnectTimeWait: 10 });
  const socketNow = () => connection.protocol.transport.socket;
  const first = socketNow();
  const statuses = connection.status();
  await connection.reconnect();
  for await (const { type } of statuses) if (type === "reconnect") break;
  const second = socketNow();
  expect(second).not.toBe(first);
  await connection.close();
  for (const socket of [first, second])
    expect(() => socket.emit("error", new Error("write after end"))).not.toThrow();
});
