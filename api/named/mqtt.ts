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
  /** Such as `mqtt://127.0.0.1:1883`. The schemes are mqtt, mqtts, ws and wss. */
  readonly url: string;
  readonly username?: string | undefined;
  readonly password?: string | undefined;
  /** For mqtts and wss: PEM, or the path of a PEM file. `cert` and `key` are a client certificate. */
  readonly tls?: { readonly [Name in "ca" | "cert" | "key"]?: string | Uint8Array } | undefined;
  /** Its topics, answers and errors are built in. */
  readonly firmware?: "tasmota" | "zigbee2mqtt" | undefined;
  /** Tasmota's `FullTopic`. Default `%prefix%/%topic%/`. */
  readonly fullTopic?: string | undefined;
  /** Zigbee2MQTT's `base_topic`. Default `zigbee2mqtt`. */
  readonly baseTopic?: string | undefined;
  /**
   * A device is online while this topic has the text `online`, or JSON with the fields of that object. Without it, a
   * device exists from its first message or call, and is online whenever the broker is.
   */
  readonly presence?:
    | { readonly topic: string; readonly online: string | Readonly<Record<string, unknown>> }
    | undefined;
  /** Where a call publishes its first argument: text and bytes as they are, anything else as JSON. */
  readonly command?: string | undefined;
  /** Where the device answers. Without it, a call resolves once it is published, and no delay is learned. */
  readonly reply?: string | undefined;
  /** Its messages go to the twin's `report(value)`. With a list of topics, the twin gets `report(value, topic)`. */
  readonly telemetry?: string | readonly string[] | undefined;
  /**
   * Which message on `reply` answers a command. Without `firmware`, a JSON object must by default have a field that is
   * named like the action, or the argument's fields with the requested or a changed value. `next` takes any message.
   */
  readonly match?: "next" | ((reply: unknown, command: MqttCommand) => boolean) | undefined;
  /** A command without a reply fails with MESH_TIMEOUT after this time, ms. Default 10,000. */
  readonly replyTimeoutMs?: number | undefined;
}
