import { InvalidOptionError } from "../../../../base/api/actor/errors.ts";
import { knownOptions } from "../../../../base/api/actor/known-options.ts";
import type { MqttOptions } from "../../../../base/api/named/mqtt.ts";
import { isTopicLevel } from "../../../named/remote/protocol.ts";

const TOPICS = ["presence", "command", "reply", "telemetry"] as const;
const FIELDS: readonly (keyof MqttOptions)[] = [
  ...(["url", "username", "password", "tls", "firmware", "fullTopic", "baseTopic"] as const),
  ...([...TOPICS, "match", "replyTimeoutMs"] as const),
];
const MAX_REPLY_MS = 3_600_000;

/** The firmware that the options name, or whose topics they spell out, as programs did before `firmware` existed. */
export function firmwareOf(
  options: MqttOptions,
): Pick<MqttOptions, "firmware" | "fullTopic" | "baseTopic"> {
  const { presence, command, reply, telemetry } = options;
  const tele = /^((?:.+\/)?tele\/(?:.+\/)?)LWT$/.exec(presence?.topic ?? "")?.[1];
  if (tele !== undefined && presence?.online === "Online") {
    const under = (prefix: string): string => tele.replace(/(?<=^|\/)tele\//, `${prefix}/`);
    if (
      command === `${under("cmnd")}{action}` &&
      ["RESULT", "{action}"].some((level) => reply === under("stat") + level) &&
      `${telemetry ?? tele}`.startsWith(tele) &&
      !Array.isArray(telemetry)
    )
      return { firmware: "tasmota", fullTopic: under("%prefix%").replace("{key}", "%topic%") };
  }
  const isZigbee =
    reply?.endsWith("/{key}") &&
    presence?.topic === `${reply}/availability` &&
    command === `${reply}/{action}` &&
    (telemetry ?? reply) === reply &&
    (Object(presence.online).state === "online" || reply === "zigbee2mqtt/{key}");
  return isZigbee ? { firmware: "zigbee2mqtt", baseTopic: reply?.slice(0, -6) } : options;
}

/** Whether nothing announces the devices, so that a call has to. */
export function joinsWhenCalled({ firmware, presence }: MqttOptions): boolean {
  return firmware === undefined && presence === undefined;
}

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
  checkFirmware(at, options);
  if (presence !== undefined) {
    checkFields(`${at}.presence`, presence, ["topic", "online"]);
    if (Object.keys(presence.online ?? "").length === 0)
      refuse(
        "presence.online",
        presence.online,
        'a payload such as "Online" or { state: "online" }',
      );
    checkTopic(`${at}.presence.topic`, presence.topic, false);
  }
  for (const [field, topic] of Object.entries({ command, reply }))
    if (topic !== undefined) checkTopic(`${at}.${field}`, topic, true);
  for (const topic of [telemetry ?? []].flat()) checkTopic(`${at}.telemetry`, topic, false);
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

function checkFirmware(at: string, options: MqttOptions): void {
  const { firmware, fullTopic, baseTopic } = options;
  const topic = TOPICS.find((field) => options[field] !== undefined);
  if (firmware === undefined ? !topic : firmware !== "tasmota" && firmware !== "zigbee2mqtt") {
    const expected = `"tasmota" or "zigbee2mqtt", or else the topics ${TOPICS.join(", ")}`;
    throw new InvalidOptionError(`${at}.firmware`, firmware, expected);
  }
  if (firmware !== undefined && topic !== undefined)
    throw new InvalidOptionError(`${at}.${topic}`, options[topic], "no topics with firmware");
  const levelsOf = (text: unknown): string[] =>
    typeof text === "string" && !/[{}]/.test(text) ? text.split("/") : [""];
  const full = levelsOf(typeof fullTopic === "string" && fullTopic.replace(/\/$/, ""));
  const isFull =
    full.every(isTopicLevel) &&
    `${full.filter((level) => level.includes("%")).sort()}` === "%prefix%,%topic%";
  if (fullTopic !== undefined && !(firmware === "tasmota" && isFull)) {
    const expected = 'a topic such as "home/%topic%/%prefix%/", with firmware "tasmota"';
    throw new InvalidOptionError(`${at}.fullTopic`, fullTopic, expected);
  }
  const isBase = firmware === "zigbee2mqtt" && levelsOf(baseTopic).every(isTopicLevel);
  if (baseTopic !== undefined && !isBase) {
    const expected = 'a topic such as "home/zigbee", with firmware "zigbee2mqtt"';
    throw new InvalidOptionError(`${at}.baseTopic`, baseTopic, expected);
  }
}

function checkFields(at: string, value: unknown, fields: readonly string[]): void {
  knownOptions(at, value ?? null, fields);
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
