import { expect, test } from "vitest";
import type { NodeEndpoint } from "./gateway/node-endpoint.ts";
import { NodePeers } from "./node-peers.ts";
import type { NodeBus } from "./transport/node-bus.ts";

test.each([
  ["jetstream", 256],
  ["core", 1_024],
] as const)("a frame sent over %s holds at most %i messages", (frames, max) => {
  const asked: number[] = [];
  const next: NodeEndpoint["next"] = (_node, messages) => {
    asked.push(messages);
    return [];
  };
  const bus = { connected: true, maxBytes: 1 << 20, subscribe() {}, publish() {} };
  const peers = new NodePeers({
    name: "a",
    incarnation: () => "a1",
    frames,
    bus: bus as unknown as NodeBus,
    endpoint: { next } as NodeEndpoint,
    clock: { nowMs: () => 0 },
    soon: (act) => act(),
    later: () => () => {},
    onLinked() {},
  });
  peers.openLink("node.b b1", { name: "b", incarnation: "b1" });
  expect(asked).toEqual([max]);
});
