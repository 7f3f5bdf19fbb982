import { thrownMessage } from "../../../../base/api/actor/error-details.ts";
import type {
  Delivery,
  DeviceError,
  DeviceLink,
  DeviceSession,
} from "../../../../base/api/named/devices.ts";

/** Calls a session on behalf of its link: not before the session has that link, and not after it is detached. */
export class SessionOutbox {
  readonly #session: DeviceSession;
  readonly #link: Pick<DeviceLink, "failed">;
  /** What was sent before {@link open}; undefined afterwards. */
  #early: (Delivery | string)[] | undefined;
  #state: "waiting" | "open" | "closed" | "replaced" = "waiting";

  /** `link` is told of a message that the session cannot encode. */
  constructor(session: DeviceSession, link: Pick<DeviceLink, "failed">) {
    this.#session = session;
    this.#link = link;
  }

  get isOpen(): boolean {
    return this.#state === "open";
  }

  /** The session has its link. */
  open(): void {
    const early = this.#early ?? [];
    this.#early = undefined;
    if (this.#state === "replaced") this.#session.replaced();
    if (this.#state !== "waiting") return;
    this.#state = "open";
    for (const message of early) this.send(message);
  }

  /** Sends a message, or with an id its cancellation. */
  send(message: Delivery | string): void {
    if (this.#state === "waiting") this.#early = [...(this.#early ?? []), message];
    if (this.#state !== "open") return;
    if (typeof message === "string") this.#session.cancel(message);
    else this.#deliver(message);
  }

  #deliver(delivery: Delivery): void {
    try {
      this.#session.deliver(delivery);
    } catch (error) {
      const { code = "MESH_UNSUPPORTED_VALUE" } = error as DeviceError;
      const message = `the message cannot be sent to its device: ${thrownMessage(error, 500)}`;
      this.#link.failed(delivery.id, { code, message });
    }
  }

  /** Another session has taken the name. This one is told as soon as it may be called. */
  replace(): void {
    const wasOpen = this.isOpen;
    this.#state = "replaced";
    if (wasOpen) this.#session.replaced();
  }

  close(): void {
    if (this.#state !== "replaced") this.#state = "closed";
  }
}
