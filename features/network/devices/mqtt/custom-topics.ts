/** Firmware whose topics the user has written. */
import { isDeepStrictEqual } from "node:util";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { MqttCommand, MqttOptions } from "../../../../base/api/named/mqtt.ts";
import { isPlainObject } from "../../../../base/coordination/primitives/values.ts";
import type { Exchange, Firmware, Home } from "./firmware.ts";
import { decodePayload, fieldsOf, isAsAsked } from "./payloads.ts";
import { TopicTemplate } from "./topic.ts";

/** Devices on the topics `presence`, `command`, `reply` and `telemetry`. */
export function customTopics(home: Home, options: MqttOptions): Firmware {
  const { presence, telemetry } = options;
  const [presenceTopic, commandTopic, replyTopic] = [
    presence?.topic,
    options.command,
    options.reply,
  ].map((text) => (text === undefined ? text : new TopicTemplate(text)));
  const telemetryTopics = [telemetry ?? []].flat().map((text) => new TopicTemplate(text));
  const heard = [presenceTopic, replyTopic, ...telemetryTopics];

  return {
    filters: [...new Set(heard.flatMap((topic) => topic?.filter ?? []))],

    onMessage(topic: string, payload: Buffer, isRetained: boolean): void {
      const reply = replyTopic?.match(topic);
      const reporter = telemetryTopics.map((each) => each.match(topic)?.key).find(Boolean);
      const key =
        presence === undefined ? (reply?.key ?? reporter) : presenceTopic?.match(topic)?.key;
      // An empty message clears a retained one.
      if (payload.length === 0 && presence && key !== undefined) home.remove(key);
      if (payload.length === 0) return;
      const value = decodePayload(payload);
      if (key !== undefined) {
        const online = presence?.online ?? {};
        const has = (field: string): boolean =>
          isDeepStrictEqual(Object(value)[field], Object(online)[field]);
        const isOnline =
          typeof online === "string"
            ? payload.toString() === online
            : Object.keys(online).every(has);
        home.presence(key, isOnline);
      }
      if (reply) home.reply(reply.key, { value, action: reply.action }, isRetained);
      // A retained reading would be reported again after each reconnect.
      if (reporter !== undefined && !isRetained)
        home.report(reporter, value, ...(Array.isArray(telemetry) ? [topic] : []));
    },

    exchange(command: MqttCommand): Exchange {
      if (commandTopic === undefined)
        throw new MeshError("MESH_UNKNOWN_ACTION", "it needs the option mqtt.command");
      return {
        topic: commandTopic.fill(command.key, command.action),
        silentMs: replyTopic === undefined ? 0 : undefined,
        read: ({ value, action }, before) =>
          action !== undefined || isAnswer(value, command, Object(before))
            ? { value, isPrompt: true }
            : undefined,
      };
    },
  };
}

/** The default of `match`. */
function isAnswer(reply: unknown, { action, argument }: MqttCommand, before: object): boolean {
  if (!isPlainObject(reply)) return true;
  const named = Object.keys(reply).find((field) => field.toLowerCase() === action.toLowerCase());
  if (named !== undefined) return !/^(on,off|off,on)$/i.test([argument, reply[named]].join());
  const asked = fieldsOf(argument);
  const fields = Object.keys(asked).filter((field) => field in reply);
  const hasChanged = (field: string): boolean =>
    field in before && !isDeepStrictEqual(reply[field], Reflect.get(before, field));
  return fields.length > 0 && (isAsAsked(reply, asked) || fields.some(hasChanged));
}
