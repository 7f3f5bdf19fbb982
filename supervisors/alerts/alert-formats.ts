/** The body that each receiver of alerts expects. */
import type { Alert, AlertWebhook } from "../../api/services/alert-api.ts";
import { alertMessage } from "./alert-message.ts";

/** See `AlertWebhook.format`. */
export type AlertFormat = NonNullable<AlertWebhook["format"]>;

const MAX_PUSHOVER_BYTES = 1024;
/** Without a priority Gotify uses its application's, by default 0, for which its app shows no notification. */
const GOTIFY_PRIORITY = 5;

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
