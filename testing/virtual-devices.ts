import type { RemoteKind } from "../api/named/devices.ts";
import type { JoinEndpoint } from "../devices/endpoint.ts";
import { LocalDevices } from "../devices/hub/hub.ts";
import { openDevices } from "../devices/open-devices.ts";
import { watchAborts } from "../runtime/named-agents.ts";
import type { Machine } from "./virtual-process.ts";

/** Assembles the hub and the join endpoint of each process, as `createMesh` does. */
export function virtualDevices(
  { time: clock, store, log }: Machine,
  kinds: ReadonlyMap<string, RemoteKind>,
): NonNullable<Machine["openDevices"]> {
  return (main, named, parts) => {
    const { later } = parts;
    const { selections } = named;
    const soon = (act: () => void): unknown => later(0, act);
    const hub = new LocalDevices({ ...parts, thread: main.thread, kinds, named, soon });
    const devices = openDevices(hub, { store, isShared: false, selections, clock, later, log });
    const enrolmentOf = selections.enrolmentOf as NonNullable<typeof selections.enrolmentOf>;
    let reads = 0;
    selections.enrolmentOf = (kind) => {
      reads++;
      return enrolmentOf(kind).finally(() => reads--);
    };
    watchAborts(main, named, later);
    return {
      hub: devices as LocalDevices & typeof devices,
      get isBusy() {
        return reads > 0 || (devices.endpoint as JoinEndpoint).joins.running > 0;
      },
    };
  };
}
