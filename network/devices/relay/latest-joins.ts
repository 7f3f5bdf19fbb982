import type { DeviceHub, DeviceSession } from "../../../api/named/devices.ts";
import { unavailable } from "../hub/hub.ts";
import type { Uplink } from "./relayed-links.ts";

/**
 * Attaches devices to this node's sectors. After a sector has moved, every node attaches its connections again, in any
 * order, including one that its device has abandoned. So a name goes to the connection that joined last.
 */
export class LatestJoins {
  readonly #hub: Pick<DeviceHub, "attach">;
  /** By name. */
  readonly #holders = new Map<string, { readonly joinedMs: number }>();

  constructor(hub: Pick<DeviceHub, "attach">) {
    this.#hub = hub;
  }

  /** Like {@link DeviceHub.attach}. `joinedMs` is when the device joined, by this node's clock. */
  async attach(
    kind: string,
    key: string,
    claimed: readonly string[],
    joinedMs: number,
    session: DeviceSession,
  ): Promise<Uplink> {
    const name = `${kind}:${key}`;
    if (joinedMs < (this.#holders.get(name)?.joinedMs ?? joinedMs)) {
      session.replaced();
      throw unavailable(name, "it has joined again");
    }
    const holder = { joinedMs };
    const release = (): void => {
      if (this.#holders.get(name) === holder) this.#holders.delete(name);
    };
    this.#holders.set(name, holder);
    const link = await this.#hub.attach(kind, key, claimed, session).catch((error) => {
      release();
      throw error;
    });
    return {
      heartbeat: (latencyMs, processingMs, depth) => link.heartbeat(latencyMs, processingMs, depth),
      ready: (id, value, processingMs) => link.ready(id, value, processingMs),
      acted: (id, atMs, value) => link.acted(id, atMs, value),
      failed: (id, error) => link.failed(id, error),
      cancelled: (id) => link.cancelled(id),
      resend: () => link.resend(),
      detach() {
        release();
        link.detach();
      },
    };
  }
}
