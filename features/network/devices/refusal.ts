import { MeshError } from "../../../base/api/actor/errors.ts";
import {
  CLOSE_CODES,
  type CloseReason,
  type Refusal,
  shouldRetry,
} from "../../../base/api/protocol/frames.ts";

/** How long a device should stay away, ms. */
const RETRY_AFTER_MS: Partial<Record<CloseReason, number>> = {
  busy: 5000,
  flood: 5000,
  unavailable: 1000,
};

/** Ends a join. The device is told the reason and the message. */
export class DeviceRefusalError extends Error {
  readonly reason: CloseReason;

  constructor(reason: CloseReason, message: string) {
    super(message);
    this.reason = reason;
  }
}

/** The fields of a `refused` or `close` frame. */
export function refusalOf(reason: CloseReason, message: string): Refusal {
  const retry = shouldRetry(CLOSE_CODES[reason]);
  return { reason, message, retry, retryAfterMs: RETRY_AFTER_MS[reason] };
}

/** The error for an attach that may succeed later. */
export function unavailable(name: string, why: string): MeshError {
  return new MeshError("MESH_DEVICE_UNAVAILABLE", `${name} cannot be served: ${why}`);
}
