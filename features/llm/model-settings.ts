/** Validates the options of a language model. */

import type { LlmAgentOptions } from "../../base/api/mesh/llm-api.ts";
import { isRecord } from "../../base/coordination/primitives/values.ts";
import type { BackOff } from "../../base/platform/back-off.ts";
import { splitLogin } from "../../base/platform/http/http-headers.ts";
import { KindOptions, REQUEST_OPTIONS } from "../../base/platform/kind-options.ts";
import { type ChatDefaults, chatRequest, LIMIT_FIELDS, MAX_TOKENS } from "./chat-request.ts";
import { type Fields, fieldsOf } from "./json-fields.ts";
import type { Limits } from "./llm-budget.ts";
import type { Endpoint } from "./openai-transport.ts";
import { RESPONSES_DEFAULTS } from "./responses-api.ts";

/** The validated options of a model. */
export interface ModelSettings {
  readonly endpoint: Endpoint;
  readonly chat: ChatDefaults;
  readonly limits: Limits;
  /** Stored spending counts only if it has this label. */
  readonly period?: string | undefined;
  /** Undefined for a limit that grows with `maxTokens`. */
  readonly timeoutMs: number | undefined;
  readonly maxResponseBytes: number | undefined;
  readonly attempts: number;
  readonly backOff: BackOff;
  readonly capabilities: readonly string[];
  /** Request fields that are never sent. */
  readonly omitted?: readonly string[];
  /** Request fields that are dropped if the endpoint refuses them, in addition to those that the client adds. */
  readonly optional?: readonly string[];
}

/** Billionths of a dollar per dollar. */
export const NANO_USD = 1e9;
/** The waits between attempts, unless the options set others. */
export const DEFAULT_BACK_OFF: BackOff = { firstMs: 500, mostMs: 30_000 };
/** The longest timeout or back-off, ms. */
export const HOUR_MS = 3_600_000;
/** Billionths of a dollar per token at a price of one dollar per million tokens. */
const NANO_USD_PER_TOKEN = 1000;

const MEMBERS: readonly (keyof LlmAgentOptions)[] = [
  "url",
  "api",
  "model",
  "apiKey",
  "headers",
  "system",
  "temperature",
  "request",
  "maxTokens",
  "maxTokensField",
  "price",
  "budget",
  "promptCost",
  ...REQUEST_OPTIONS,
  "connections",
  "capabilities",
];
/** Fields that `request` may not have, because another option or the message sets them. */
const NOT_IN_REQUEST = ["model", "messages", "prompt", "system", "maxTokens", ...LIMIT_FIELDS];

/** Reads {@link LlmAgentOptions}. Throws InvalidOptionError, which names the option as a member of `field`. */
export function readModelSettings(field: string, options: unknown): ModelSettings {
  const read = new KindOptions(field, options, MEMBERS);
  const endpoint = readEndpoint(read);
  const defaults = endpoint.api === "responses" ? RESPONSES_DEFAULTS : {};
  return {
    endpoint,
    chat: readChat(read, defaults),
    ...readBudget(read),
    ...("include" in defaults && { optional: ["include"] }),
    timeoutMs: optionalNumber(read, "timeoutMs", 1, HOUR_MS),
    maxResponseBytes: optionalNumber(read, "maxResponseBytes", 1, 67_108_864),
    attempts: read.number("attempts", 10, 1, 1000),
    backOff: {
      firstMs: read.number("backoffMs", DEFAULT_BACK_OFF.firstMs, 1, HOUR_MS),
      mostMs: read.number("maxBackoffMs", DEFAULT_BACK_OFF.mostMs, 1, HOUR_MS),
    },
    capabilities: read.names("capabilities", ["llm"]),
  };
}

function readEndpoint(read: KindOptions): Endpoint {
  const given = read.url("url");
  if (given === undefined) throw read.invalid("url", given, "the base URL of an API");
  const key = read.secret("apiKey")?.trim();
  // Checked here, because the error of `Headers` would quote the key.
  if (key !== undefined && !/^[\x20-\x7e\x80-\xff]+$/.test(key))
    throw read.invalid("apiKey", "other characters", "one line of Latin-1 text");
  const own = read.headers("headers");
  read.oneLogin("url", key !== undefined || "authorization" in own);
  const { url, headers: login } = splitLogin(given);
  const isResponses = /\/responses\/*$/.test(new URL(url).pathname);
  // Azure takes a key in a header of its own, and an Entra token, which is a JWT, as a bearer token.
  const isAzureKey = new URL(url).searchParams.has("api-version") && !key?.startsWith("eyJ");
  return {
    url,
    api: read.oneOf("api", isResponses ? ["responses"] : ["chat", "responses"]),
    headers: {
      "content-type": "application/json",
      accept: "text/event-stream, application/json",
      ...login,
      ...(key !== undefined && { authorization: `Bearer ${key}` }),
      ...(key !== undefined && isAzureKey && { "api-key": key }),
      ...own,
    },
    connections: optionalNumber(read, "connections", 1, 10_000),
  };
}

function readChat(read: KindOptions, defaults: Fields): ChatDefaults {
  const model = read.text("model");
  if (model === undefined) throw read.invalid("model", model, "a model");
  const price = read.within("price", ["input", "output"]);
  const dollars = (name: string): number =>
    (price?.number(name, 0, 0, 1e6, true) ?? 0) * NANO_USD_PER_TOKEN;
  const temperature = optionalNumber(read, "temperature", 0, 10, true);
  const chat = {
    model,
    system: read.text("system"),
    fields: {
      ...defaults,
      ...readRequest(read),
      ...(temperature !== undefined && { temperature }),
    },
    maxTokens: optionalNumber(read, "maxTokens", 1, MAX_TOKENS),
    maxTokensField: read.oneOf("maxTokensField", LIMIT_FIELDS),
    inputNanoUsd: dollars("input"),
    outputNanoUsd: dollars("output"),
    promptCost: read.number("promptCost", 0.05, 0, 1, true),
  };
  try {
    chatRequest("", chat);
  } catch (error) {
    throw read.invalid("request", (error as Error).message, "valid JSON fields");
  }
  return chat;
}

function readRequest(read: KindOptions): Fields {
  const request = read.raw("request") ?? {};
  if (!isRecord(request)) throw read.invalid("request", request, "request fields by name");
  const taken = NOT_IN_REQUEST.find((name) => name in request);
  if (taken === undefined) return request;
  const expected = "no field that the message or the options model, system and maxTokens set";
  throw read.invalid("request", taken, expected);
}

function readBudget(read: KindOptions): Pick<ModelSettings, "limits" | "period"> {
  const { input, output } = fieldsOf(read.raw("price"));
  const budget = read.within("budget", ["mesh", "sector", "cluster", "period"]);
  const limitOf = (tier: string): Limits["mesh"] => {
    const limit = budget?.within(tier, ["usd", "tokens"]);
    if (limit === undefined) return undefined;
    const usd = optionalNumber(limit, "usd", 0, 1e9, true);
    if (usd !== undefined && (input ?? output) === undefined) {
      const expected = `{ input, output } in dollars per million tokens, which budget.${tier}.usd needs`;
      throw read.invalid("price", undefined, expected);
    }
    return {
      nanoUsd: usd === undefined ? undefined : usd * NANO_USD,
      tokens: optionalNumber(limit, "tokens", 0, 1e15),
    };
  };
  const limits = { mesh: limitOf("mesh"), sector: limitOf("sector"), cluster: limitOf("cluster") };
  return { limits, period: budget?.text("period") };
}

function optionalNumber(
  read: KindOptions,
  name: string,
  least: number,
  most: number,
  fractions = false,
): number | undefined {
  if (read.raw(name) === undefined || read.raw(name) === null) return undefined;
  return read.number(name, least, least, most, fractions);
}
