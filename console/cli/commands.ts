/** The command table. Each operator command is defined once and shared by all front ends. */

import { attachCommand } from "../attach.ts";
import {
  agentsCommand,
  inspectCommand,
  killCommand,
  restartCommand,
} from "../catalog/agent-commands.ts";
import { askCommand } from "../catalog/ask-command.ts";
import { benchCommand } from "../catalog/bench-command.ts";
import { conflictsCommand } from "../catalog/conflicts-command.ts";
import { devicesCommand } from "../catalog/devices-command.ts";
import { inboxCommand } from "../catalog/inbox-command.ts";
import { initCommand } from "../catalog/init-command.ts";
import { broadcastCommand, tellCommand } from "../catalog/message-commands.ts";
import { alertsCommand } from "../catalog/observe/alerts-command.ts";
import { browseCommand } from "../catalog/observe/browse-command.ts";
import { deadLettersCommand } from "../catalog/observe/dead-letter-commands.ts";
import { findCommand } from "../catalog/observe/find-command.ts";
import { healthCommand } from "../catalog/observe/health-command.ts";
import { historyCommand } from "../catalog/observe/history-command.ts";
import { incidentCommand } from "../catalog/observe/incident-command.ts";
import { kpisCommand } from "../catalog/observe/kpis-command.ts";
import { logsCommand } from "../catalog/observe/logs-command.ts";
import { outagesCommand } from "../catalog/observe/outages-command.ts";
import { runsCommand } from "../catalog/observe/runs-command.ts";
import { statusCommand, topCommand, treeCommand } from "../catalog/observe/status-commands.ts";
import { tapCommand } from "../catalog/observe/tap-command.ts";
import { traceCommand } from "../catalog/observe/trace-command.ts";
import { watchCommand } from "../catalog/observe/watch-command.ts";
import { whyCommand } from "../catalog/observe/why-command.ts";
import { cascadeCommand, forecastCommand, scatterCommand } from "../catalog/operation-commands.ts";
import { operationsCommand } from "../catalog/operations-command.ts";
import { operatorsCommand } from "../catalog/operators-command.ts";
import { quarantineCommand } from "../catalog/quarantine-command.ts";
import { circuitsCommand } from "../catalog/repair/circuits-command.ts";
import { freezeCommand, thawCommand } from "../catalog/repair/freeze-commands.ts";
import { healCommand } from "../catalog/repair/heal-command.ts";
import { modeCommand } from "../catalog/repair/mode-command.ts";
import { reassignCommand } from "../catalog/repair/reassign-command.ts";
import { reloadCommand } from "../catalog/repair/reload-command.ts";
import { routeCommand } from "../catalog/repair/route-command.ts";
import { scaleCommand } from "../catalog/repair/scale-command.ts";
import { undoCommand } from "../catalog/repair/undo-command.ts";
import { sayCommand } from "../catalog/say-command.ts";
import { sessionsCommand } from "../catalog/sessions-command.ts";
import { stopCommand } from "../catalog/stop-command.ts";
import { delegateCommand, pipelineCommand } from "../catalog/task-commands.ts";
import { threatsCommand } from "../catalog/threats-command.ts";
import { tokensCommand } from "../catalog/tokens-command.ts";
import type { Command } from "../command/command.ts";
import { helpCommand, versionCommand } from "../command/help-commands.ts";
import { dashboardCommand } from "../dashboard-command.ts";
import { mcpCommand } from "../mcp-command.ts";
import { auditCommand } from "./audit/audit-command.ts";
import { backupCommand, restoreCommand } from "./data/backup-commands.ts";
import { certsCommand } from "./data/certs-command.ts";
import { checkCommand, salvageCommand } from "./data/damage-commands.ts";
import { diffCommand } from "./data/diff-command.ts";
import { keysCommand } from "./data/keys-command.ts";
import { addCommand, removeCommand } from "./data/member-commands.ts";
import { setSecretCommand } from "./data/secret-command.ts";
import {
  compactCommand,
  destroyCommand,
  exportCommand,
  importCommand,
} from "./data/transfer-commands.ts";
import { evidenceCommand, verifyCommand } from "./data/verify-command.ts";
import { simulateCommand } from "./simulate/simulate-command.ts";
import { whatIfCommand } from "./simulate/what-if-command.ts";
import { doctorCommand } from "./start/doctor-command.ts";
import { forkCommand } from "./start/fork-command.ts";
import { startCommand } from "./start/start.ts";

/** Commands grouped by task, in the order that `help` lists them. */
const GROUPS: Readonly<Record<string, readonly Command[]>> = {
  "Run a mesh": [
    startCommand,
    stopCommand,
    attachCommand,
    dashboardCommand,
    mcpCommand,
    doctorCommand,
    initCommand,
  ],
  "See how it is doing": [
    statusCommand,
    healthCommand,
    alertsCommand,
    outagesCommand,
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
    browseCommand,
    whyCommand,
    tapCommand,
    traceCommand,
    runsCommand,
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
    operationsCommand,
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
    addCommand,
    removeCommand,
    scaleCommand,
    backupCommand,
    restoreCommand,
    checkCommand,
    salvageCommand,
    diffCommand,
    forkCommand,
  ],
  "Export, import and erase data": [exportCommand, importCommand, destroyCommand, compactCommand],
  "Review conflicts and approvals": [conflictsCommand, quarantineCommand, inboxCommand],
  "Manage access and security": [
    operatorsCommand,
    sessionsCommand,
    auditCommand,
    threatsCommand,
    keysCommand,
    setSecretCommand,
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
