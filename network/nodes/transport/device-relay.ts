/** What the node that has a device's socket and the node that has its sector tell each other. Times are the sender's. */
import type {
  Delivery,
  DeviceClock,
  DeviceError,
  DeviceSession,
} from "../../../api/named/devices.ts";

/** What the sector's node needs to know of a session. A node of the first release sends none of it. */
export type SessionFacts = Pick<DeviceSession, "queues" | "instance">;

/** From the socket's node. `link` is the number that it gave the attach. */
export type FromDevice =
  | readonly ["heartbeat", link: number, latencyMs: number, processingMs: number, queue: number]
  | readonly ["clock", link: number, clock: DeviceClock]
  | readonly ["ready", link: number, id: string, value: unknown, processingMs: number]
  | readonly ["acted", link: number, id: string, value: unknown, atMs: number]
  | readonly ["failed", link: number, id: string, error: DeviceError]
  | readonly ["cancelled", link: number, id: string]
  | readonly ["resend", link: number]
  | readonly ["detach", link: number];

/** From the sector's node. `lost`: it has no such link, which must attach again. */
export type ToDevice =
  | readonly ["deliver", link: number, delivery: Delivery]
  | readonly ["cancel", link: number, id: string]
  | readonly ["replaced" | "lost", link: number];
