import type { RemoteKind } from "../base/api/named/devices.ts";
import { NamedClient } from "../features/named/client.ts";
import type { EnrolmentSource } from "../features/named/groups/kind-selections.ts";
import type { JoinEndpoint } from "../features/network/devices/endpoint.ts";
import { LocalDevices } from "../features/network/devices/hub/hub.ts";
import { DeviceDirectory } from "../runtime/named/device-directory.ts";
import { watchAborts } from "../runtime/named/named-devices.ts";
import type { Machine } from "./virtual-process.ts";

/** Assembles the hub and the join endpoint of each process, as `createMesh` does. */
export function virtualDevices(
  { time: clock, store, log }: Machine,
  kinds: ReadonlyMap<string, RemoteKind>,
): NonNullable<Machine["openDevices"]> {
  return (main, parts) => {
    const { later } = parts;
    const directory = new DeviceDirectory({ store, isShared: false, clock, later });
    let reads = 0;
    const enrolments: EnrolmentSource = {
      enrolmentOf(kind) {
        reads++;
        return directory.enrolmentOf(kind).finally(() => reads--);
      },
    };
    const named = new NamedClient({
      main,
      table: parts.shared,
      store,
      enrolments,
      soon: parts.soon,
    });
    const soon = (act: () => void): unknown => later(0, act);
    const hub = new LocalDevices({ ...parts, thread: main.thread, kinds, named, soon });
    const devices = directory.openDevices(hub, log);
    watchAborts(main, named, later);
    return {
      named,
      hub: devices as LocalDevices & typeof devices,
      get isBusy() {
        return reads > 0 || (devices.endpoint as JoinEndpoint).joins.running > 0;
      },
    };
  };
}
