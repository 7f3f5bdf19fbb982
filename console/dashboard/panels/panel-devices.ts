/** The panel of joined devices. It stays hidden on a mesh without remote kinds. */
import { byId, element, fill, note } from "../dom.ts";
import { type DashboardSession, poll } from "../session.ts";
import { table } from "../tables.ts";
import { count, milliseconds, signedMilliseconds } from "../words.ts";

const REFRESH_MS = 2_000;
const LISTED = 20;

/** A row of the `devices` command. */
interface Device {
  readonly address: string;
  readonly presence: string;
  readonly latencyMs: number | null;
  readonly offsetMs: number | null;
}

interface DeviceList {
  readonly total: number;
  readonly online: number;
  readonly devices: readonly Device[];
  /** Null without remote kinds. */
  readonly endpoint: object | null;
}

/** Lists the devices while the page is visible. `open` shows the agent panel of one. */
export function openDevices(session: DashboardSession, open: (address: string) => void): void {
  if (session.commandNamed("devices") === undefined) return;
  const target = byId("devices");
  const section = target.closest("section") as HTMLElement;
  target.onclick = (event) => {
    const address = (event.target as HTMLElement).closest("button")?.dataset.address;
    if (address !== undefined) open(address);
  };
  const stop = poll(REFRESH_MS, async () => {
    try {
      const list = await session.look<DeviceList>("devices", { limit: LISTED });
      section.hidden = list.endpoint === null;
      if (section.hidden) stop();
      else show(target, list);
    } catch (error) {
      fill(target, note("bad", (error as Error).message));
    }
  });
}

function show(target: HTMLElement, { total, online, devices }: DeviceList): void {
  byId("devices-title").textContent = `Devices (${count(online)} of ${count(total)} online)`;
  if (total === 0) {
    fill(target, note("empty", "No device has joined."));
    return;
  }
  const more = total - devices.length;
  fill(
    target,
    table(["name", "presence", "latency", "clock offset"], devices.map(row), 2),
    more > 0 ? note("caption", `${count(more)} more; search for one by its name.`) : undefined,
  );
}

function row({ address, presence, latencyMs, offsetMs }: Device): HTMLElement {
  const name = element("button", { type: "button", "data-address": address }, address);
  return element(
    "tr",
    { "data-key": address },
    element("td", {}, name),
    element("td", presence === "online" ? {} : { class: "bad" }, presence),
    element("td", { class: "n" }, milliseconds(latencyMs)),
    element("td", { class: "n" }, signedMilliseconds(offsetMs)),
  );
}
