/** Devices that are reached through an MQTT broker. */

/** A command that waits for its reply. */
export interface MqttCommand {
  readonly key: string;
  readonly action: string;
  /** The call's first argument. */
  readonly argument: unknown;
}

/**
 * A broker, and either the `firmware` or the topics of one kind. `{key}` and `{action}` each stand for one whole level
 * of a topic.
 */
export interface MqttOptions {
  /** The broker's URL, such as `mqtt://127.0.0.1:1883`. The schemes are mqtt, mqtts, ws and wss. */
  readonly url: string;
  readonly username?: string | undefined;
  readonly password?: string | undefined;
  /** For mqtts and wss: PEM, or the path of a PEM file. `cert` and `key` are a client certificate. */
  readonly tls?: { readonly [Name in "ca" | "cert" | "key"]?: string | Uint8Array } | undefined;
  /** The devices' firmware. The mesh then knows their topics, answers and errors, so you need not list them. */
  readonly firmware?: "tasmota" | "zigbee2mqtt" | undefined;
  /** Tasmota's `FullTopic`. Default `%prefix%/%topic%/`. */
  readonly fullTopic?: string | undefined;
  /** Zigbee2MQTT's `base_topic`. Default `zigbee2mqtt`. */
  readonly baseTopic?: string | undefined;
  /**
   * How to tell that a device is online: `topic` carries the text given as `online`, or, if `online` is an object, JSON
   * with that object's fields. Without this option, a device exists from its first message or call, and is online
   * whenever the broker is.
   */
  readonly presence?:
    | { readonly topic: string; readonly online: string | Readonly<Record<string, unknown>> }
    | undefined;
  /** The topic on which a call publishes its first argument: text and bytes as they are, anything else as JSON. */
  readonly command?: string | undefined;
  /**
   * The topic on which the device answers. Without it, a call resolves once it is published, and no delay is measured.
   */
  readonly reply?: string | undefined;
  /**
   * The topic whose messages go to `report(value)` of the device's `twin`. With a list of topics, the twin gets
   * `report(value, topic)`.
   */
  readonly telemetry?: string | readonly string[] | undefined;
  /**
   * Decides which message on `reply` answers a command. `next` accepts any message. By default, without `firmware`, a
   * JSON object is accepted only if it has a field named like the action, or has the argument's fields with the
   * requested or a changed value.
   */
  readonly match?: "next" | ((reply: unknown, command: MqttCommand) => boolean) | undefined;
  /** A command without a reply fails with MESH_TIMEOUT after this time, ms. Default 10,000. */
  readonly replyTimeoutMs?: number | undefined;
}
