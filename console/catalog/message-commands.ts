/** Commands that send untimed messages: tell, broadcast. */

import type { Receipt, ReceiptStatus } from "../../base/api/actor/receipt.ts";
import type { BroadcastResult } from "../../base/api/mesh/broadcast-api.ts";
import type { AllProgress } from "../../base/api/named/all.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { withinMs } from "../../base/platform/promises.ts";
import { unlessAborted } from "../../base/platform/until-aborted.ts";
import { type MeshCommand, meshCommand } from "../command/command.ts";
import {
  MESSAGE_OR_CALL,
  PRIORITY,
  SELECT_LIST,
  TTL,
  tellOptions,
  timeoutParameter,
} from "../command/message.ts";
import { isNameIn, messageFor } from "../command/named-call.ts";
import { option } from "../command/parameters.ts";
import { share } from "../command/values.ts";
import { leftOutLines, skipReasons } from "../reports/operation-page.ts";
import { formatNumber, formatShare } from "../terminal/format.ts";
import { type Style, styleState } from "../terminal/style.ts";
import { ADDRESS } from "./agent-commands.ts";

/** How long `tell` waits under backpressure before it reports `waiting`, ms. */
const RECEIPT_WAIT_MS = 5_000;
/** Operator broadcasts default to high priority. */
const BROADCAST_PRIORITY = 2;

/** The result of `tell`. */
interface TellOutcome {
  readonly address: string;
  readonly status: ReceiptStatus;
}

/** The result of `broadcast`. */
interface BroadcastOutcome extends BroadcastResult {
  /** Agents that it was sent to. */
  readonly received: number;
  /** Agents that answered READY or CONFLICT. */
  readonly acknowledged: number;
  readonly quorum: number;
  readonly achieved: boolean;
}

/** `tell`: sends without waiting for an answer. */
export const tellCommand: MeshCommand = meshCommand({
  name: "tell",
  help: "Send a message to an agent without waiting for an answer.",
  parameters: { address: ADDRESS, message: MESSAGE_OR_CALL, priority: PRIORITY, ttl: TTL },
  examples: [
    `tell sector-7/cluster-4/agent-12 '{"add": 1}'`,
    "tell sector-1/cluster-1/agent-1 hello --priority 3 --ttl 10s",
  ],
  changes: true,
  run: async ({ mesh, signal }, { address, message, priority, ttl }): Promise<TellOutcome> => {
    const isNamed = isNameIn(mesh, address);
    const sent = isNamed ? messageFor(mesh, address, "tell", message) : message;
    // Like a one-way call, because it may have to wait for a device or service beyond a stop.
    const isDurable = isNamed && mesh.journal !== undefined;
    const options = { ...tellOptions(priority, ttl), ...(isDurable && { durable: true }) };
    const receipt = mesh.tell(address, sent, options);
    return { address, status: await settled(receipt, signal) };
  },
  render: ({ address, status }, style) => `${address}: ${styleState(status, style)}`,
  failed: ({ status }) => status === "dropped" || status === "rejected",
});

/** `broadcast`: sends to all agents and counts acknowledgements. */
export const broadcastCommand: MeshCommand = meshCommand({
  name: "broadcast",
  help: "Send a message to all agents, or to a selection, and count the acknowledgements.",
  details:
    "The received count is the agents that the message was sent to. The acknowledged count is those that " +
    "answered READY or CONFLICT in time. Exit code 1 if it was sent to no agent, or if fewer than --quorum " +
    "acknowledged.",
  parameters: {
    message: MESSAGE_OR_CALL,
    select: SELECT_LIST,
    quorum: option(
      "share",
      share(0, 1),
      "share of agents that must acknowledge (default: no minimum)",
    ),
    timeout: timeoutParameter("5s"),
    priority: { ...PRIORITY, help: PRIORITY.help.replace("default: 1", "default: 2") },
    ttl: TTL,
  },
  examples: [
    "broadcast 'Context update: market closed early today'",
    `broadcast '{"add": 1}' --select sector-7 --timeout 2s`,
  ],
  changes: true,
  changed: () => true,
  run: async ({ mesh, signal, tell }, args): Promise<BroadcastOutcome> => {
    const { message, select, timeout, priority = BROADCAST_PRIORITY, ttl, quorum = 0 } = args;
    const onProgress = tell && ((progress: AllProgress): void => tell(progressLine(progress)));
    const result = await mesh.broadcast(message, {
      ...tellOptions(priority, ttl),
      ...defined({ select, timeoutMs: timeout, onProgress }),
      signal,
    });
    const acknowledged = result.ready + result.conflict;
    const achieved = result.addressed > 0 && acknowledged >= quorum * result.addressed;
    return { received: result.addressed, acknowledged, quorum, achieved, ...result };
  },
  render: renderBroadcast,
  failed: ({ achieved }) => !achieved,
});

function progressLine({ selected, ready, failed }: AllProgress): string {
  const failures = failed === 0 ? "" : `, ${formatNumber(failed)} in conflict or refused`;
  return `broadcast: ${formatNumber(ready)} of ${formatNumber(selected)} agents READY${failures}`;
}

function renderBroadcast(outcome: BroadcastOutcome, style: Style): string {
  const { received, acknowledged, conflict, quorum, achieved } = outcome;
  const counts = `${formatNumber(received)} received, ${formatNumber(acknowledged)} acknowledged`;
  const lines = [`Broadcast complete: ${counts}`];
  if (outcome.skipped > 0) {
    const share = `${formatNumber(outcome.skipped)} of ${formatNumber(outcome.selected)} selected`;
    lines.push(style.yellow(`${share} were skipped${skipReasons(outcome.skippedBy)}`));
  }
  lines.push(...leftOutLines(outcome.leftOut, style));
  if (conflict > 0) lines.push(style.yellow(`${formatNumber(conflict)} of them in CONFLICT`));
  if (outcome.refused > 0) {
    const [{ code }] = outcome.refusals;
    lines.push(style.yellow(`${formatNumber(outcome.refused)} refused it, the first with ${code}`));
  }
  if (!achieved) {
    const wanted = `${formatShare(quorum, 1)} of the agents had to acknowledge`;
    lines.push(`${style.red("quorum missed")}: ${wanted}`);
  }
  return lines.join("\n");
}

/** The final status of a receipt, or `waiting` after the timeout or an abort. */
async function settled(receipt: Receipt, signal: AbortSignal): Promise<ReceiptStatus> {
  if (receipt.status !== "waiting") return receipt.status;
  if (signal.aborted) return "waiting";
  return (
    (await withinMs(unlessAborted(Promise.resolve(receipt), signal), RECEIPT_WAIT_MS)) ?? "waiting"
  );
}
