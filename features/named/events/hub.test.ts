import { expect, test, vi } from "vitest";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { turnOfEventLoop } from "../../../base/platform/scheduler.ts";
import { EventHub } from "./hub.ts";
import { type JoinRequest, MOVED, type Notice } from "./notices.ts";

test("a hub that has rejoined resumes its subscriptions at once, and takes none from another hub", async () => {
  let id = "one-1";
  const requests: JoinRequest[] = [];
  const hub: EventHub = new EventHub({
    later: () => () => {},
    id: () => id,
    keptSince: 0,
    decode: (value) => value,
    async call(agent, _header, _action, [request]) {
      requests.push(request as JoinRequest);
      const notice = { type: "joined", id: "s", position: 7, hasGap: false } as const;
      hub.deliver([{ agent, hub: id, notice }]);
      return 7;
    },
  });
  const listener = { onEvent: vi.fn(), onGap: vi.fn(), onError: vi.fn() };
  await hub.listen("room:lobby", { id: "s" }, listener);
  expect(requests).toHaveLength(1);

  id = "one-2";
  hub.onRejoined("one-1");
  expect(requests[1]).toMatchObject({ hub: "one-2", after: 7, isRepair: false });
  expect(new Set(requests[1].formerHubs)).toEqual(new Set(["one-1"]));
  expect(listener.onGap).not.toHaveBeenCalled();
});

const JOINED: Notice = { type: "joined", id: "s", position: 7, hasGap: false };
const TAKEN: Notice = { type: "heartbeat", position: 7, subscribers: 0, movedId: "s" };

/** A hub that is opening one subscription. The test answers its calls. */
function opening() {
  const node = { id: "one-1" };
  const calls: { resolve(position: number): void; reject(error: Error): void }[] = [];
  const hub = new EventHub({
    later: () => () => {},
    id: () => node.id,
    keptSince: 0,
    decode: (value) => value,
    call: () => new Promise((resolve, reject) => calls.push({ resolve, reject })),
  });
  const listener = { onEvent: vi.fn(), onGap: vi.fn(), onError: vi.fn() };
  const opened = hub.listen("room:lobby", { id: "s" }, listener);
  const deliver = (notice: Notice) => hub.deliver([{ agent: "room:lobby", hub: node.id, notice }]);
  return { node, calls, listener, opened, deliver };
}

test("a subscription that another hub takes while it opens is repaired after it has opened", async () => {
  const { calls, opened, deliver } = opening();
  deliver(JOINED);
  deliver(TAKEN);
  expect(calls).toHaveLength(1);
  calls[0].resolve(7);
  await opened;
  expect(calls).toHaveLength(2);
});

test.each([
  ["one-1", 1],
  ["one-2", 0],
])("a refused repair of the hub one-1, now %s, reports %i errors", async (id, errors) => {
  const { node, calls, listener, opened, deliver } = opening();
  deliver(JOINED);
  calls[0].resolve(7);
  await opened;
  deliver(TAKEN);
  node.id = id;
  calls[1].reject(new MeshError(MOVED, "moved"));
  await turnOfEventLoop();
  expect(listener.onError).toHaveBeenCalledTimes(errors);
});
