/** Firmware whose topics the user has written. */
import { isDeepStrictEqual } from "node:util";
import { MeshError } from "../../../api/actor/errors.ts";
import type { MqttCommand, MqttOptions } from "../../../api/named/mqtt.ts";
import { isPlainObject } from "../../../coordination/primitives/values.ts";
import type { Exchange, Firmware, Home } from "./firmware.ts";
import { decodePayload, fieldsOf, isAsAsked } from "./payloads.ts";
import { TopicTemplate } from "./topic.ts";

/** Devices on the topics `presence`, `command`, `reply` and `telemetry`. */
export class CustomTopics implements Firmware {
  readonly filters: readonly string[];
  readonly #home: Home;
  readonly #options: MqttOptions;
  readonly #presence: TopicTemplate | undefined;
  readonly #command: TopicTemplate | undefined;
  readonly #reply: TopicTemplate | undefined;
  readonly #telemetry: readonly TopicTemplate[];

  constructor(home: Home, options: MqttOptions) {
    const { presence, command, reply, telemetry = [] } = options;
    this.#home = home;
    this.#options = options;
    [this.#presence, this.#command, this.#reply] = [presence?.topic, command, reply].map((text) =>
      text === undefined ? text : new TopicTemplate(text),
    );
    this.#telemetry = [telemetry].flat().map((text) => new TopicTemplate(text));
    const heard = [this.#presence, this.#reply, ...this.#telemetry];
    this.filters = [...new Set(heard.flatMap((topic) => topic?.filter ?? []))];
  }

  onMessage(topic: string, payload: Buffer, isRetained: boolean): void {
    const { presence, telemetry } = this.#options;
    const reply = this.#reply?.match(topic);
    const reporter = this.#telemetry.map((each) => each.match(topic)?.key).find(Boolean);
    const key =
      presence === undefined ? (reply?.key ?? reporter) : this.#presence?.match(topic)?.key;
    // An empty message clears a retained one.
    if (payload.length === 0 && presence && key !== undefined) this.#home.remove(key);
    if (payload.length === 0) return;
    const value = decodePayload(payload);
    if (key !== undefined) {
      const online = presence?.online ?? {};
      const has = (field: string): boolean =>
        isDeepStrictEqual(Object(value)[field], Object(online)[field]);
      const isOnline =
        typeof online === "string" ? payload.toString() === online : Object.keys(online).every(has);
      this.#home.presence(key, isOnline);
    }
    if (reply) this.#home.reply(reply.key, { value, action: reply.action }, isRetained);
    // A retained reading would be reported again after each reconnect.
    if (reporter !== undefined && !isRetained)
      this.#home.report(reporter, value, ...(Array.isArray(telemetry) ? [topic] : []));
  }

  exchange(command: MqttCommand): Exchange {
    if (this.#command === undefined)
      throw new MeshError("MESH_UNKNOWN_ACTION", "it needs the option mqtt.command");
    return {
      topic: this.#command.fill(command.key, command.action),
      silentMs: this.#reply === undefined ? 0 : undefined,
      read: ({ value, action }, before) =>
        action !== undefined || isAnswer(value, command, Object(before))
          ? { value, isPrompt: true }
          : undefined,
    };
  }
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
