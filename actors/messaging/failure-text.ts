/**
 * The payload of a FAILED answer: the reason, then a NUL and the error's details as JSON. It is text so that it takes
 * no place in the table of object shapes.
 */
import {
  describeError,
  type ErrorDetails,
  MAX_DETAILS_BYTES,
  reviveError,
} from "../../base/api/actor/error-details.ts";
import { AgentFailedError } from "../../base/api/actor/errors.ts";

/** Characters of the reason. */
export const MAX_REASON = 1000;
/** For the separator and the string's own header, bytes. */
const MARGIN = 24;

/** The payload for a turn that failed, within `maxBytes`. `thrown` is undefined when no error caused it. */
export function failureText(reason: string, thrown: unknown, maxBytes: number): string {
  // A character takes up to three bytes, and the details need half of the space.
  const length = Math.min(MAX_REASON, Math.floor(maxBytes / 6));
  const short = reason.slice(0, length).replaceAll(/[\0\p{Surrogate}]/gu, "\ufffd");
  if (thrown === undefined) return short;
  const room = Math.min(MAX_DETAILS_BYTES, maxBytes - Buffer.byteLength(short) - MARGIN);
  return `${short}\0${JSON.stringify(describeError(thrown, room))}`;
}

/** The error that the caller gets for such a payload. */
export function failureError(address: string, text: string): AgentFailedError {
  const at = text.indexOf("\0");
  if (at < 0) return new AgentFailedError(address, text);
  const cause = reviveError(JSON.parse(text.slice(at + 1)) as ErrorDetails);
  return new AgentFailedError(address, text.slice(0, at), { cause });
}
