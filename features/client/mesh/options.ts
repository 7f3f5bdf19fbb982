/** The options of `connectMesh` and of its `subscribe` and `watch`. */
import type {
  ListOptions,
  WatchFindOptions,
  WatchOptions,
} from "../../../base/api/named/watches.ts";
import { MAX_READ_AHEAD } from "../../../base/api/protocol/client-frames.ts";
import { CALL_RULES, checkOptions, FUNCTION, GATEWAY_RULES } from "../options.ts";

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

const FOR_THE_QUERY: Rules[string] = ["", () => true];

/** Splits the options of `watchFind`. The mesh checks the values of the query's. Throws InvalidOptionError. */
export function splitFindOptions(
  options: WatchFindOptions,
  rules: Rules = WATCH_RULES,
): [ListOptions, WatchOptions] {
  const forList = {
    orderBy: FOR_THE_QUERY,
    reverse: FOR_THE_QUERY,
    after: FOR_THE_QUERY,
    limit: FOR_THE_QUERY,
  };
  const { orderBy, reverse, after, limit, ...watch } = checkOptions(options, {
    ...forList,
    ...rules,
  });
  return [{ orderBy, reverse, after, limit } as ListOptions, watch];
}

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
