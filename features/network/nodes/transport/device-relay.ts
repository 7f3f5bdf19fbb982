/**
 * Messages between the node that has a device's socket and the node that runs the device's sector. Times are by the
 * sender's clock.
 */
import type {
  Delivery,
  DeviceClock,
  DeviceError,
  DeviceSession,
} from "../../../../base/api/named/devices.ts";

/** What the sector's node needs to know about a device's session. */
export type SessionFacts = Pick<DeviceSession, "queues" | "instance">;

/**
 * A message from the node that has the socket. `link` is the number that the sender chose when it attached the device.
 */
export type FromDevice =
  | readonly ["heartbeat", link: number, latencyMs: number, processingMs: number, queue: number]
  | readonly ["clock", link: number, clock: DeviceClock]
  | readonly ["ready", link: number, id: string, value: unknown, processingMs: number]
  | readonly ["acted", link: number, id: string, value: unknown, atMs: number]
  | readonly ["failed", link: number, id: string, error: DeviceError]
  | readonly ["cancelled", link: number, id: string]
  | readonly ["resend", link: number]
  | readonly ["detach", link: number];

/**
 * A message from the sector's node. `lost` means that the sender does not know the link, so the device must attach
 * again.
 */
export type ToDevice =
  | readonly ["deliver", link: number, delivery: Delivery]
  | readonly ["cancel", link: number, id: string]
  | readonly ["replaced" | "lost", link: number];
