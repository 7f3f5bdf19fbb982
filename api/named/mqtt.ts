/** Devices that are reached through an MQTT broker. */

/** A command that waits for its reply. */
export interface MqttCommand {
  readonly key: string;
  readonly action: string;
  /** The call's first argument. */
  readonly argument: unknown;
}

/** A broker, and the topics of one kind. `{key}` and `{action}` each stand for one whole level of a topic. */
export interface MqttOptions {
  /** Such as `mqtt://127.0.0.1:1883`. The schemes are mqtt, mqtts, ws and wss. */
  readonly url: string;
  readonly username?: string | undefined;
  readonly password?: string | undefined;
  /** For mqtts and wss: PEM, or the path of a PEM file. `cert` and `key` are a client certificate. */
  readonly tls?: { readonly [Name in "ca" | "cert" | "key"]?: string | Uint8Array } | undefined;
  /** A device is online while this topic has the text `online`, or JSON with the fields of that object. */
  readonly presence: {
    readonly topic: string;
    readonly online: string | Readonly<Record<string, unknown>>;
  };
  /** Where a call publishes its first argument: text and bytes as they are, anything else as JSON. */
  readonly command?: string | undefined;
  /** Where the device answers. Without it, a call resolves once it is published, and no delay is learned. */
  readonly reply?: string | undefined;
  /** Its messages go to the twin's `report(value)`. */
  readonly telemetry?: string | undefined;
  /**
   * Which message on `reply` answers a command. By default, a JSON object must have a field that is named like the
   * action or like a field of the argument. `next` takes any message.
   */
  readonly match?: "next" | ((reply: unknown, command: MqttCommand) => boolean) | undefined;
  /** A command without a reply fails with MESH_TIMEOUT after this time, ms. Default 10,000. */
  readonly replyTimeoutMs?: number | undefined;
}
