/** Checks options, so that the mesh never closes a gateway's connection for one agent's mistake. */

import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import { knownOptions } from "../../base/api/actor/known-options.ts";
import {
  MAX_CAPABILITIES,
  MAX_ID_LENGTH,
  MAX_TAGS,
  MAX_TEXT_LENGTH,
} from "../../base/api/protocol/frames.ts";
import type { AgentOptions, GatewayOptions, LinkCallOptions, QueueOptions } from "./api.ts";

type Rule = readonly [expected: string, isValid: (value: unknown) => boolean];
type Rules<Options> = { readonly [Field in keyof Options]-?: Rule };

const isText = (value: unknown, most = Number.POSITIVE_INFINITY): boolean =>
  typeof value === "string" && value !== "" && value.length <= most;
const isFunction = (value: unknown): boolean => typeof value === "function";
const has = (value: unknown, ...methods: string[]): boolean =>
  methods.every((name) => isFunction(Object(value)[name]));

const TEXT: Rule = [
  `a string of 1 to ${MAX_TEXT_LENGTH} characters`,
  (value) => isText(value, MAX_TEXT_LENGTH),
];
/** May be empty, as an unset variable is: an enrolled device needs no token. */
const TOKEN: Rule = [TEXT[0], (value) => value === "" || isText(value, MAX_TEXT_LENGTH)];
const SIGNAL: Rule = ["an AbortSignal", (value) => has(value, "throwIfAborted")];
/** The rule for a callback. */
export const FUNCTION: Rule = ["a function", isFunction];

/** The options that describe the connection. */
export const GATEWAY_RULES: Rules<GatewayOptions> = {
  url: ["a string or URL", (value) => isText(value) || value instanceof URL],
  transport: ["an object with connect()", (value) => has(value, "connect")],
  ca: ["certificates in PEM", (value) => isText(value) || value instanceof Uint8Array],
  joinToken: TOKEN,
  keyStore: ["an object with get() and set()", (value) => has(value, "get", "set")],
  connectTimeoutMs: ["ms from 0 up", (value) => typeof value === "number" && value >= 0],
  clock: ["an object with nowMs()", (value) => has(value, "nowMs")],
};

/** The options that describe an agent. */
export const AGENT_RULES: Rules<AgentOptions> = {
  kind: TEXT,
  key: TEXT,
  joinToken: TOKEN,
  capabilities: [
    `an array of at most ${MAX_CAPABILITIES} short names`,
    (value) =>
      Array.isArray(value) &&
      value.length <= MAX_CAPABILITIES &&
      value.every((name) => isText(name, MAX_ID_LENGTH)),
  ],
  tags: [
    `an object of at most ${MAX_TAGS} strings, numbers or booleans`,
    (value) =>
      Object.prototype.toString.call(value) === "[object Object]" &&
      Object.values(value as object).every(
        (tag, i) =>
          i < MAX_TAGS && (["string", "boolean"].includes(typeof tag) || Number.isFinite(tag)),
      ),
  ],
  actions: [
    "an object of functions or { prepare, act }",
    (value) =>
      typeof value === "object" &&
      value !== null &&
      Object.values(value).every((action) => isFunction(action) || has(action, "prepare", "act")),
  ],
  receive: FUNCTION,
  act: FUNCTION,
  queue: ["an object", (value) => typeof value === "object" && value !== null],
  queueDepth: FUNCTION,
  onStatus: FUNCTION,
  signal: SIGNAL,
};

/** The option `queue`. */
export const QUEUE_RULES: Rules<QueueOptions> = {
  maxCalls: ["a whole number from 1 up", (value) => Number.isInteger(value) && Number(value) >= 1],
  store: GATEWAY_RULES.keyStore,
  onError: FUNCTION,
};

/** A one-way call has no timeout or signal. */
export const ONE_WAY_RULES: Rules<{ oneWay: boolean }> = {
  oneWay: ["true or false", (value) => typeof value === "boolean"],
};

/** The names in a call. */
export const NAME_RULES: Rules<Record<"kind" | "key" | "action", string>> = {
  kind: TEXT,
  key: TEXT,
  action: TEXT,
};

/** The options of `link.get`. */
export const CALL_RULES: Rules<LinkCallOptions> = {
  timeoutMs: ["ms from 1 up", (value) => Number.isFinite(value) && (value as number) >= 1],
  signal: SIGNAL,
};

/**
 * The options as a plain object. Throws InvalidOptionError for an unknown or invalid one, and for a missing one that is
 * `required`.
 */
export function checkOptions<Options extends object>(
  given: Options,
  rules: Readonly<Record<string, Rule>>,
  required: readonly string[] = [],
): Options {
  const options = knownOptions("options", given ?? null, Object.keys(rules)) as Options;
  for (const field of [...Object.keys(options), ...required]) {
    const [expected, isValid] = rules[field];
    const value = (options as Record<string, unknown>)[field];
    if (value === undefined ? required.includes(field) : !isValid(value))
      throw new InvalidOptionError(field, field === "joinToken" ? typeof value : value, expected);
  }
  return options;
}
