/** Connects a node's alerts to its listeners and webhooks. */

import { createHash } from "node:crypto";
import type { Log } from "../../base/api/actor/ports.ts";
import type { MeshListeners } from "../../base/api/mesh/mesh-listeners.ts";
import type { Alert } from "../../base/api/services/alert-api.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { systemLater } from "../../base/platform/scheduler.ts";
import type { WebhookClient } from "../../features/network/adapters/shared/webhook-client.ts";
import { AlertBoard } from "../../supervisors/alerts/alert-board.ts";
import { AlertChannel } from "../../supervisors/alerts/alert-channel.ts";
import { alertBody } from "../../supervisors/alerts/alert-formats.ts";
import type { Webhook } from "../config/alert-webhooks.ts";

/** Creates the alerts of a node. */
export function openAlerts(
  webhooks: readonly Webhook[],
  listeners: MeshListeners,
  log: Log,
): AlertBoard {
  return new AlertBoard({
    clock: systemClock,
    later: systemLater,
    log,
    channels: webhooks.map((webhook) => channelOf(webhook, log)),
    hasListener: () => listeners.has("alert"),
    emit: (alert) => listeners.emit("alert", alert),
  });
}

function channelOf(webhook: Webhook, log: Log): AlertChannel {
  const { name, url, format } = webhook;
  const type = format === "text" ? "text/plain; charset=utf-8" : "application/json";
  const target = { url, headers: { "content-type": type, ...webhook.headers }, sign: undefined };
  // Loaded at once, because an alert may be about the disk. A mesh without webhooks never loads it.
  const client: Promise<WebhookClient> = import(
    "../../features/network/adapters/shared/webhook-client.ts"
  ).then(({ WebhookClient }) => new WebhookClient(target, systemClock).prepare());
  client.catch(() => {});
  return new AlertChannel(name, {
    later: systemLater,
    log,
    post(alerts: readonly Alert[], dropped: number) {
      const json = JSON.stringify({ alerts, dropped });
      // A retry with the same alerts has the same key.
      const id = createHash("sha256").update(json).digest("base64url").slice(0, 22);
      return client.then(
        (ready) => ready.post(id, alertBody(webhook, alerts, dropped)),
        (error) => ({ why: `the HTTP client could not be loaded: ${error}` }),
      );
    },
    close: () =>
      void client.then(
        (ready) => ready.close(),
        () => {},
      ),
  });
}
