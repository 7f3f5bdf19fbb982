import { InvalidOptionError } from "../../../api/actor/errors.ts";
import type { MqttOptions } from "../../../api/named/mqtt.ts";
import { isTopicLevel } from "../../../named/remote/protocol.ts";

const FIELDS: readonly (keyof MqttOptions)[] = [
  ...(["url", "username", "password", "tls"] as const),
  ...(["presence", "command", "reply", "telemetry", "match", "replyTimeoutMs"] as const),
];
const MAX_REPLY_MS = 3_600_000;

/** Throws InvalidOptionError for the option `at`. It never shows what may be a secret. */
export function checkMqttOptions(at: string, options: MqttOptions): void {
  const refuse = (field: string, value: unknown, expected: string): never => {
    throw new InvalidOptionError(`${at}.${field}`, value, expected);
  };
  checkFields(at, options, FIELDS);
  const { url, tls, presence, command, reply, telemetry, match, replyTimeoutMs = 1 } = options;
  if (typeof url !== "string" || !/^(mqtt|ws)s?:\/\/[^/]/.test(url) || !URL.canParse(url))
    refuse("url", url && String(url).replace(/.*@/s, "…@"), "a URL such as mqtt://127.0.0.1:1883");
  for (const field of ["username", "password"] as const)
    if (typeof (options[field] ?? "") !== "string")
      refuse(field, typeof options[field], "a string");
  if (tls !== undefined) {
    checkFields(`${at}.tls`, tls, ["ca", "cert", "key"]);
    if (!/^(mqtts|wss):/.test(url)) refuse("url", new URL(url).protocol, "mqtts: or wss: with tls");
  }
  checkFields(`${at}.presence`, presence, ["topic", "online"]);
  if (Object.keys(presence.online ?? "").length === 0)
    refuse("presence.online", presence.online, 'a payload such as "Online" or { state: "online" }');
  checkTopic(`${at}.presence.topic`, presence.topic, false);
  for (const [field, topic] of Object.entries({ command, reply, telemetry }))
    if (topic !== undefined) checkTopic(`${at}.${field}`, topic, field !== "telemetry");
  if (reply !== undefined && reply === command)
    refuse("reply", reply, "another topic than command");
  if (match !== undefined && match !== "next" && typeof match !== "function")
    refuse("match", match, '"next" or a function');
  if (
    typeof replyTimeoutMs !== "number" ||
    !(replyTimeoutMs >= 1 && replyTimeoutMs <= MAX_REPLY_MS)
  )
    refuse("replyTimeoutMs", replyTimeoutMs, `1 to ${MAX_REPLY_MS} ms`);
}

function checkFields(at: string, value: unknown, fields: readonly string[]): void {
  if (typeof value !== "object" || value === null)
    throw new InvalidOptionError(at, typeof value, `an object with ${fields.join(", ")}`);
  const unknown = Object.keys(value).find((field) => !fields.includes(field));
  if (unknown !== undefined)
    throw new InvalidOptionError(at, unknown, `one of ${fields.join(", ")}`);
}

function checkTopic(at: string, topic: unknown, mayHaveAction: boolean): void {
  const levels = typeof topic === "string" ? topic.split("/") : [];
  const others = levels.filter((level) => level !== "{key}");
  const isValid = (level: string): boolean =>
    level === "{action}" ? mayHaveAction : !level || (isTopicLevel(level) && !/[{}]/.test(level));
  if (others.length === levels.length - 1 && others.every(isValid)) return;
  const action = mayHaveAction ? ", optionally {action} as another" : "";
  throw new InvalidOptionError(
    at,
    topic,
    `a topic with {key} as one level${action}, and no + or #`,
  );
}
