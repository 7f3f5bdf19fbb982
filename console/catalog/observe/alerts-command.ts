/** `alerts`: lists the alerts that are firing, or sends a test. */
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { Alert, WebhookStatus } from "../../../base/api/services/alert-api.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { choiceArgument } from "../../command/parameters.ts";
import { formatMoment } from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";
import { tableOf } from "../../terminal/table.ts";
import { escapeControls } from "../../terminal/text-width.ts";

const ACTIONS = ["list", "test"] as const;

/** `alerts` is absent after a test. */
interface AlertsReport {
  readonly alerts?: readonly Alert[];
  readonly webhooks: readonly WebhookStatus[];
}

/** `alerts [list|test]`. */
export const alertsCommand: MeshCommand = meshCommand({
  name: "alerts",
  help: "List the alerts that are firing, or send a test alert to the webhooks.",
  details:
    "Each node has its own alerts. A webhook gets at most one message in 10 s, so a test may wait for its turn. " +
    "Exit code 1 if a test has reached no webhook, or not all of them.",
  parameters: { action: choiceArgument(ACTIONS, "list (default) or test") },
  examples: ["alerts", "alerts test"],
  changes: ({ action }) => action === "test",
  changed: false,
  touches: () => null,
  run: async ({ mesh: { alerts } }, { action }): Promise<AlertsReport> => {
    if (alerts === undefined)
      throw new MeshError("MESH_UNSUPPORTED", "alerts: a simulated mesh has none");
    if (action === "test") return { webhooks: await alerts.test() };
    return { alerts: await alerts.list(), webhooks: alerts.webhooks() };
  },
  render: renderAlerts,
  failed: ({ alerts, webhooks }) =>
    alerts === undefined && (webhooks.length === 0 || webhooks.some(({ failure }) => failure)),
});

function renderAlerts({ alerts, webhooks }: AlertsReport, style: Style): string {
  const deliveries = webhooks.flatMap(({ name, failure }) => {
    if (failure !== undefined) return `${name} ${style.red("fails")}: ${escapeControls(failure)}`;
    return alerts === undefined ? `${name} ${style.green("has accepted")} the test` : [];
  });
  if (alerts === undefined)
    return (
      deliveries.join("\n") || "there is no webhook; add one under `alerts` in the config file"
    );
  const table = tableOf(alerts, "no alert is firing", style, {
    SINCE: ({ sinceMs }) => formatMoment(sinceMs),
    ALERT: ({ text }) => escapeControls(text),
  });
  return [table, ...deliveries].join("\n");
}
