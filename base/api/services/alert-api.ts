import type { Secret } from "../actor/secret.ts";

/** A problem that has begun or ended. */
export interface Alert {
  /** A service such as `service:auth`, a whole kind such as `service:*`, or the name of a line of `health`. */
  readonly subject: string;
  readonly state: "firing" | "resolved";
  /** One line for a person. It may quote an error. */
  readonly text: string;
  /** When the problem began, ms since the epoch. */
  readonly sinceMs: number;
}

/** Where alerts are posted. */
export interface AlertWebhook {
  /** An http or https URL. No log, listing or error shows it. */
  readonly url: Secret;
  /**
   * `json` posts `{ "text": "…", "alerts": […] }`, which Slack and Mattermost accept. `text` posts only the text. The others
   * post what the receiver of that name expects; for `pushover`, put `token` and `user` into the URL's query. Default `json`.
   */
  readonly format?: "json" | "text" | "discord" | "gotify" | "pushover" | undefined;
  readonly headers?: Readonly<Record<string, Secret>> | undefined;
}

/** The deliveries to one webhook. */
export interface WebhookStatus {
  /** Its place in the option, such as `alerts[0]`. */
  readonly name: string;
  /** Alerts that it has not accepted yet. */
  readonly waiting: number;
  /** Why the latest delivery failed; absent if it did not. */
  readonly failure?: string;
  /** Why it has refused a message, which was not retried. It stays until the webhook accepts a test. */
  readonly refusal?: string;
}

/** What a periodic check has found about one subject. */
export interface AlertFinding {
  readonly subject: string;
  /** Undefined if all is well. */
  readonly problem: string | undefined;
}

/** One of the periodic checks. */
export type AlertCheck = () => Promise<readonly AlertFinding[]>;

/** The alerts of one node. */
export interface Alerts {
  /** Runs the checks, and lists the alerts that are firing, oldest first. */
  list(): Promise<readonly Alert[]>;
  /** Sends a test alert, and resolves when each webhook has been tried once. That takes up to 30 s. */
  test(): Promise<readonly WebhookStatus[]>;
  webhooks(): readonly WebhookStatus[];
  /** Sets the checks that run every 30 s while there is a webhook or a listener. `createMesh` sets those of `health`. `load` is called when they are first needed. */
  setChecks(load: () => Promise<readonly AlertCheck[]>): void;
}
