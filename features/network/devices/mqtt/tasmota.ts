/** Tasmota, after `CommandHandler` in its support_command.ino and `MqttConnected` in xdrv_02_9_mqtt.ino. */
import type { MqttCommand } from "../../../../base/api/named/mqtt.ts";
import { isPlainObject, parseJson } from "../../../../base/coordination/primitives/values.ts";
import type { Answer, Exchange, Firmware, Home } from "./firmware.ts";
import { decodePayload, encodePayload } from "./payloads.ts";
import { TopicTemplate } from "./topic.ts";

/** It publishes `Online` first, and then subscribes. This allows for one lost packet, ms. */
const SUBSCRIBE_MS = 1500;
/** The longest pause between the messages of one answer, ms. */
const GAP_MS = 250;
/** Commands without an answer. A leading `_` suppresses that of any command. */
const SILENT = /^(_.*|PUBLISH\d?|BACKLOG[23])$/;
/** Commands that move a shutter. Recent versions answer them only with its position, as `Shutter1`. */
const MOVES_SHUTTER =
  /^SHUTTER(STOP)?(OPEN|CLOSE|POSITION|TOGGLE|TOGGLEDIR|CHANGE|TILT|TILTCHANGE)$/;
/** Values with which a command refuses under its own name. */
const REFUSALS: readonly unknown[] = ["Error", "Failed"];
/** Fields that it also publishes unasked. */
const EVENT = /^(POWER|Button|Switch|Shutter)\d*$/;

type Fields = Record<string, unknown>;
type Command = readonly [name: string, argument: string];
/** Reads a JSON object on `stat/…/<level>`. The level is RESULT, or with SetOption4 the command's name. */
type Reader = (fields: Fields, level: string) => Answer | undefined;

/** Devices whose keys are their `Topic`. */
export function tasmota(home: Home, fullTopic = "%prefix%/%topic%/"): Firmware {
  const template = fullTopic.replace("%topic%", "{key}").replace(/\/?$/, "/{action}");
  const [cmndTopic, statTopic, teleTopic] = ["cmnd", "stat", "tele"].map(
    (prefix) => new TopicTemplate(template.replace("%prefix%", prefix)),
  );

  return {
    filters: [statTopic.filter, teleTopic.filter],

    onMessage(topic: string, payload: Buffer, isRetained: boolean): void {
      const stat = statTopic.match(topic);
      const { key, action: level = "" } = stat ?? teleTopic.match(topic) ?? {};
      if (key === undefined) return;
      if (stat === undefined && level === "LWT") {
        if (payload.length === 0) return void home.remove(key);
        // `Online` means a new connection, even if the last will of the old one never came.
        home.presence(key, false);
        if (payload.toString() === "Online") home.presence(key, true, SUBSCRIBE_MS);
      } else if (!isRetained && payload.length > 0) {
        const value = decodePayload(payload);
        // Plain text on `stat` is the log, or repeats a relay's JSON.
        if (stat !== undefined && !isPlainObject(value)) return;
        if (stat !== undefined) home.reply(key, { value, level }, false);
        if (!/^(STATUS|INFO)\d*$/.test(level) && Object(value).Command === undefined)
          home.report(key, value);
      }
    },

    exchange({ key, action, argument }: MqttCommand): Exchange {
      const name = action.toUpperCase();
      const read = readerOf(name, `${encodePayload(argument)}`.trim());
      return {
        topic: cmndTopic.fill(key, action),
        silentMs: read === undefined ? GAP_MS : undefined,
        read: ({ value, level = "" }) =>
          // `Unknown` for the name, `Error` for its index or argument.
          Object(value).Command === undefined
            ? read?.(value as Fields, level)
            : { error: JSON.stringify(value) },
      };
    },
  };
}

/** Undefined if no answer will come soon. */
function readerOf(name: string, argument: string): Reader | undefined {
  if (SILENT.test(name) || (name === "RESTART" && argument === "99")) return undefined;
  const [, stem, index] = /^(.*?)(\d*)$/s.exec(name) as string[];
  if (stem === "BACKLOG" && argument !== "") return backlogReader(commandsOfBacklog(argument));
  const json = stem === "JSON" ? parseJson(argument) : undefined;
  if (isPlainObject(json)) return backlogReader(commandsOfJson(json));
  if (stem === "TIMEDPOWER" && argument !== "")
    return readerOf(`POWER${index}`, argument.split(",")[1]?.trim() ?? "ON");
  const all: Fields = {};
  const more = (fields: Fields): Answer => ({
    value: Object.assign(all, fields),
    waitMs: GAP_MS,
    isPrompt: true,
  });
  return (fields, level) => {
    const names = Object.keys(fields);
    const answer = { value: fields, isPrompt: true };
    if (stem === "STATUS") {
      if (argument === "0" && /^STATUS\d*$/.test(level)) return more(fields);
      return level === `STATUS${index === "0" ? 0 : argument}` ? answer : undefined;
    }
    if (level.startsWith("STATUS")) return undefined;
    if (stem === "STATE") return "Uptime" in fields ? answer : undefined;
    if (name === "POWER0") {
      const relay = names.find((each) => /^POWER\d*$/.test(each));
      return relay === undefined || isOpposite(argument, fields[relay]) ? undefined : more(fields);
    }
    // The index 1 is optional on both sides.
    const own = index === "" || index === "1" ? [stem, `${stem}1`] : [name];
    const field = names.find((each) => own.includes(each.toUpperCase()));
    if (field === undefined) {
      if (MOVES_SHUTTER.test(stem) && names.some((each) => isShutter(each, index)))
        return more(fields);
      // Some answer under other names, as `Template` does. It runs commands in order, so that is the next message.
      const isEvent = names.length === 1 && EVENT.test(names[0]);
      return isEvent || stem === "POWER" ? undefined : more(fields);
    }
    if (
      REFUSALS.includes(fields[field]) ||
      (stem.startsWith("SHUTTER") && fields[field] === "Locked")
    )
      return { error: JSON.stringify(fields) };
    return stem === "POWER" && isOpposite(argument, fields[field]) ? undefined : answer;
  };
}

/** Without an index, the argument may name the shutter. */
function isShutter(field: string, index: string): boolean {
  return index === "" ? /^Shutter\d+$/.test(field) : field === `Shutter${index}`;
}

function commandsOfBacklog(text: string): Command[] {
  const found = text.matchAll(/(?:backlog\s+)*(\w+)((?:[^;{]|\{[^}]*\})*)/gi);
  return Array.from(found, ([, name, argument]) => [name, argument]);
}

/** `Json` runs its members as a backlog, and the items of a list under the indexes from 1. */
function commandsOfJson(members: Fields): Command[] {
  return Object.entries(members).flatMap(([name, value]): Command[] =>
    Array.isArray(value)
      ? value.map((item, i) => [`${name}${i + 1}`, `${encodePayload(item)}`])
      : [[name, `${encodePayload(value)}`]],
  );
}

/** A backlog has no answer, but each of its commands has. It skips `Reset`. Commands after a `Delay` are not awaited. */
function backlogReader(commands: readonly Command[]): Reader | undefined {
  const readers: Reader[] = [];
  for (const [word, argument] of commands) {
    const name = word.toUpperCase();
    if (name === "DELAY" || name === "IF") break;
    const read =
      name === "NODELAY" || name === "RESET" ? undefined : readerOf(name, argument.trim());
    if (read !== undefined) readers.push(read);
  }
  if (readers.length === 0) return undefined;
  const value: Fields = {};
  return (fields, level) => {
    const answer = readers[0]?.(fields, level);
    if (answer === undefined || answer.error !== undefined) return answer;
    readers.shift();
    Object.assign(value, fields);
    return readers.length === 0 ? { value } : undefined;
  };
}

/** A button press publishes the same message as `Power`, but cannot answer it with the other state. */
function isOpposite(argument: string, state: unknown): boolean {
  return state === "ON"
    ? /^(off|0|false)$/i.test(argument)
    : state === "OFF" && /^(on|1|true)$/i.test(argument);
}
