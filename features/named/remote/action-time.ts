/** How long a device or service has taken for a whole action, from its reports. */
import type { OpenMessage } from "./open-messages.ts";

/** The JavaScript client holds back the report of a timed act for this long, ms. */
const REPORT_DELAY_MS = 20;

/**
 * The time for the preparation and the act together, without the network and without the wait for T, ms. NaN if the
 * reports do not tell. `usualMs` is the current estimate, which is kept as far as the reports allow.
 */
export function actionTimeMs(message: OpenMessage, latencyMs: number, usualMs: number): number {
  const { delivery, processingMs, actedMs, sentMs, reportedMs } = message;
  // After a reconnect, the report may have waited for the connection.
  if (message.error !== undefined || message.sends > 1) return Number.NaN;
  if (!delivery.act) return processingMs;
  if (!message.hasActed) return Number.NaN;
  const beganMs = Number.isNaN(actedMs) ? (delivery.atMs ?? sentMs + latencyMs) : actedMs;
  const prepareMs = processingMs || 0;
  const mostMs = prepareMs + Math.max(0, reportedMs - latencyMs - beganMs);
  if (delivery.atMs === undefined) return mostMs;
  return Math.min(mostMs, Math.max(usualMs, prepareMs, mostMs - REPORT_DELAY_MS));
}
