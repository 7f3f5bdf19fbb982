/** The options of `connectMesh` and of its `subscribe` and `watch`. */
import { MAX_READ_AHEAD } from "../../api/protocol/client-frames.ts";
import { CALL_RULES, type checkOptions, FUNCTION, GATEWAY_RULES } from "../options.ts";

type Rules = Parameters<typeof checkOptions>[1];

/** The rules for `SubscribeOptions`. */
export const SUBSCRIBE_RULES: Rules = { onGap: FUNCTION, onError: FUNCTION };

/** The rules for `WatchOptions`. */
export const WATCH_RULES: Rules = {
  timeoutMs: CALL_RULES.timeoutMs,
  signal: CALL_RULES.signal,
  allowError: ["true or false", (value) => typeof value === "boolean"],
  onStatus: FUNCTION,
};

/** The rules for `ConnectOptions`. A function, so that a bundler can drop them. */
export function connectRules(): Rules {
  const { url, ca, connectTimeoutMs } = GATEWAY_RULES;
  return {
    url,
    // Null is what a page's storage returns for a missing token.
    token: [
      "a string or function",
      (it) => it === null || typeof it === "string" || typeof it === "function",
    ],
    ca,
    connectTimeoutMs,
    readAhead: [
      `a whole number from 0 to ${MAX_READ_AHEAD}`,
      (it) => Number.isInteger(it) && (it as number) >= 0 && (it as number) <= MAX_READ_AHEAD,
    ],
    onStatus: FUNCTION,
    signal: CALL_RULES.signal,
  };
}
