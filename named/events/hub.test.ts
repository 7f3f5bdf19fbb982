import { expect, test, vi } from "vitest";
import { EventHub } from "./hub.ts";
import type { JoinRequest } from "./notices.ts";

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
