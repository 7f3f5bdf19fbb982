/** The command table. Each operator command is defined once and shared by all front ends. */

import { attachCommand } from "../console/attach.ts";
import {
  agentsCommand,
  inspectCommand,
  killCommand,
  restartCommand,
} from "../console/catalog/agent-commands.ts";
import { askCommand } from "../console/catalog/ask-command.ts";
import { benchCommand } from "../console/catalog/bench-command.ts";
import { circuitsCommand } from "../console/catalog/circuits-command.ts";
import { conflictsCommand } from "../console/catalog/conflicts-command.ts";
import { deadLettersCommand } from "../console/catalog/dead-letter-commands.ts";
import { devicesCommand } from "../console/catalog/devices-command.ts";
import { findCommand } from "../console/catalog/find-command.ts";
import { freezeCommand, thawCommand } from "../console/catalog/freeze-commands.ts";
import { healCommand } from "../console/catalog/heal-command.ts";
import { healthCommand } from "../console/catalog/health-command.ts";
import { historyCommand } from "../console/catalog/history-command.ts";
import { inboxCommand } from "../console/catalog/inbox-command.ts";
import { incidentCommand } from "../console/catalog/incident-command.ts";
import { initCommand } from "../console/catalog/init-command.ts";
import { kpisCommand } from "../console/catalog/kpis-command.ts";
import { logsCommand } from "../console/catalog/logs-command.ts";
import { broadcastCommand, tellCommand } from "../console/catalog/message-commands.ts";
import { modeCommand } from "../console/catalog/mode-command.ts";
import {
  cascadeCommand,
  forecastCommand,
  scatterCommand,
} from "../console/catalog/operation-commands.ts";
import { operatorsCommand } from "../console/catalog/operators-command.ts";
import { quarantineCommand } from "../console/catalog/quarantine-command.ts";
import { reassignCommand } from "../console/catalog/reassign-command.ts";
import { reloadCommand } from "../console/catalog/reload-command.ts";
import { routeCommand } from "../console/catalog/route-command.ts";
import { sayCommand } from "../console/catalog/say-command.ts";
import { scaleCommand } from "../console/catalog/scale-command.ts";
import { sessionsCommand } from "../console/catalog/sessions-command.ts";
import { statusCommand, topCommand, treeCommand } from "../console/catalog/status-commands.ts";
import { stopCommand } from "../console/catalog/stop-command.ts";
import { delegateCommand, pipelineCommand } from "../console/catalog/task-commands.ts";
import { threatsCommand } from "../console/catalog/threats-command.ts";
import { tokensCommand } from "../console/catalog/tokens-command.ts";
import { traceCommand } from "../console/catalog/trace-command.ts";
import { undoCommand } from "../console/catalog/undo-command.ts";
import { watchCommand } from "../console/catalog/watch-command.ts";
import { whyCommand } from "../console/catalog/why-command.ts";
import type { Command } from "../console/command/command.ts";
import { helpCommand, versionCommand } from "../console/command/help-commands.ts";
import { mcpCommand } from "../console/mcp-command.ts";
import { auditCommand } from "./audit/audit-command.ts";
import { backupCommand, restoreCommand } from "./data/backup-commands.ts";
import { certsCommand } from "./data/certs-command.ts";
import { diffCommand } from "./data/diff-command.ts";
import { keysCommand } from "./data/keys-command.ts";
import { evidenceCommand, verifyCommand } from "./data/verify-command.ts";
import { simulateCommand } from "./simulate/simulate-command.ts";
import { whatIfCommand } from "./simulate/what-if-command.ts";
import { doctorCommand } from "./start/doctor-command.ts";
import { forkCommand } from "./start/fork-command.ts";
import { startCommand } from "./start/start.ts";

/** Commands grouped by task, in the order that `help` lists them. */
const GROUPS: Readonly<Record<string, readonly Command[]>> = {
  "Run a mesh": [startCommand, stopCommand, attachCommand, mcpCommand, doctorCommand, initCommand],
  "See how it is doing": [
    statusCommand,
    healthCommand,
    topCommand,
    watchCommand,
    agentsCommand,
    findCommand,
    treeCommand,
    kpisCommand,
    historyCommand,
  ],
  "Find the cause of a problem": [
    logsCommand,
    inspectCommand,
    whyCommand,
    traceCommand,
    deadLettersCommand,
    incidentCommand,
  ],
  "Send messages and work": [
    tellCommand,
    askCommand,
    broadcastCommand,
    delegateCommand,
    pipelineCommand,
  ],
  "Act on many agents at one time": [
    cascadeCommand,
    scatterCommand,
    forecastCommand,
    whatIfCommand,
  ],
  "Contain and repair": [
    routeCommand,
    circuitsCommand,
    modeCommand,
    reassignCommand,
    healCommand,
    restartCommand,
    killCommand,
    freezeCommand,
    thawCommand,
    undoCommand,
  ],
  "Deploy, scale and back up": [
    reloadCommand,
    scaleCommand,
    backupCommand,
    restoreCommand,
    diffCommand,
    forkCommand,
  ],
  "Review conflicts and approvals": [conflictsCommand, quarantineCommand, inboxCommand],
  "Manage access and security": [
    operatorsCommand,
    sessionsCommand,
    auditCommand,
    threatsCommand,
    keysCommand,
    devicesCommand,
    tokensCommand,
    certsCommand,
    evidenceCommand,
    verifyCommand,
  ],
  "Test and measure": [simulateCommand, benchCommand],
  "Get help": [helpCommand, sayCommand, versionCommand],
};

/** All commands, each with its group. */
export const COMMANDS: readonly Command[] = Object.freeze(
  Object.entries(GROUPS).flatMap(([group, commands]) =>
    commands.map((command) => Object.freeze({ ...command, group })),
  ),
);
