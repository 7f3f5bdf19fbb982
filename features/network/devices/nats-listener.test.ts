import { expect, test, vi } from "vitest";
import { Sequence } from "../../../base/api/protocol/nats.ts";
import { natsListener } from "./nats-listener.ts";
import { isPrivate } from "./open-nats.ts";

const DEVICE = "mesh30k-join.m.device.any.1";

/** A listener between a recording NATS connection and an endpoint that greets each connection. */
function listener(more = {}) {
  const callbacks = [];
  const published = [];
  const connection = { receive: vi.fn(), close: vi.fn(), closed: vi.fn() };
  const nats = {
    subscribe: (_, { callback }) => callbacks.push(callback),
    publish: (subject, data, options) =>
      published.push({ subject, bytes: data.length, ...options }),
    status: async function* () {},
  };
  const open = vi.fn((transport) => {
    transport.send("{}");
    return connection;
  });
  natsListener({ nats, mesh: "m", isPrivate: true, endpoint: { open }, ...more });
  const [toNode, toAny] = callbacks;
  const sequence = new Sequence();
  const connect = (reply = DEVICE) => toAny(null, { data: sequence.wrap("hello"), reply });
  const send = (data) => toNode(null, { subject: published[0].reply, data, reply: DEVICE });
  return { published, connection, open, sequence, connect, send };
}

test("a dropped message ends the connection, and later ones are answered with a close", () => {
  const { published, connection, sequence, connect, send } = listener();
  connect();
  send(sequence.wrap("first"));
  sequence.wrap("dropped");
  send(sequence.wrap("third"));
  send(sequence.wrap("fourth"));
  const frames = connection.receive.mock.calls.map(([bytes]) => Buffer.from(bytes).toString());
  expect(frames).toEqual(["hello", "first"]);
  expect(connection.closed).toHaveBeenCalledOnce();
  expect(published.slice(1)).toEqual([0, 0].map((bytes) => ({ subject: DEVICE, bytes })));
});

test.each(["", "orders.new", "mesh30k-join.m.device.>", "mesh30k-join.other.device.1"])(
  "the node publishes nothing for the reply subject %j",
  (reply) => {
    const { published, open, connect } = listener();
    connect(reply);
    expect([published, open.mock.calls]).toEqual([[], []]);
  },
);

test("beyond loopback, devices are refused unless the nodes use TLS", () => {
  const { connection, connect } = listener({ isPrivate: false });
  connect();
  expect(connection.close).toHaveBeenCalledWith("tls-required", expect.any(String));
  expect(connection.receive).not.toHaveBeenCalled();
  const verdicts = [
    isPrivate(["nats://ann:secret@127.0.0.1:4222", "localhost"], undefined),
    isPrivate(["tls://nats.example"], undefined),
    isPrivate(["nats://nats.example"], {}),
    isPrivate(["nats://127.0.0.1:4222", "nats://127.0.0.1.example:4222"], undefined),
  ];
  expect(verdicts).toEqual([true, true, true, false]);
});
