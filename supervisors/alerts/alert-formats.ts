/** The body that each receiver of alerts expects. */
import type { Alert, AlertWebhook } from "../../base/api/services/alert-api.ts";
import { alertMessage } from "./alert-message.ts";

/** See `AlertWebhook.format`. */
export type AlertFormat = NonNullable<AlertWebhook["format"]>;

const MAX_PUSHOVER_BYTES = 1024;
/** Without a priority Gotify uses its application's, by default 0, for which its app shows no notification. */
const GOTIFY_PRIORITY = 5;

/** The characters of Markdown's inline markup. A single underscore within a word is none. */
const MARKUP = /[*`~|\\]|(?<![\p{L}\p{N}])_|_(?![\p{L}\p{N}])/gu;
const LOOKALIKES: Readonly<Record<string, string>> = {
  "*": "∗",
  "`": "'",
  "~": "∼",
  "|": "¦",
  "\\": "∖",
  _: "‗",
};

/** For the receivers that render Markdown. Slack, which gets `json` as Mattermost does, has no escape character. */
const MARKUP_ESCAPES: Partial<Record<AlertFormat, (words: string) => string>> = {
  discord: (words) => words.replace(MARKUP, "\\$&"),
  json: (words) => words.replace(MARKUP, (character) => LOOKALIKES[character]),
};

/** The body of one message to a webhook. `dropped` counts earlier alerts that were never delivered. */
export function alertBody(
  { format, url }: { readonly format: AlertFormat; readonly url: string },
  alerts: readonly Alert[],
  dropped: number,
): string {
  const message = alertMessage(
    alerts,
    dropped,
    format === "pushover" ? MAX_PUSHOVER_BYTES : undefined,
    MARKUP_ESCAPES[format],
  );
  const { text } = message;
  switch (format) {
    case "json":
      return JSON.stringify(message);
    case "text":
      return text;
    case "discord":
      return JSON.stringify({ content: text, allowed_mentions: { parse: [] } });
    case "gotify":
      return JSON.stringify({ message: text, priority: GOTIFY_PRIORITY });
    case "pushover":
      // Pushover documents its token and user key only as fields of the body.
      return JSON.stringify({ ...Object.fromEntries(new URL(url).searchParams), message: text });
  }
}
