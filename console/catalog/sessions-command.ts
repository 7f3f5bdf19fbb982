/** `sessions`: lists and ends dashboard sessions. */

import { type MeshCommand, meshCommand } from "../command/command.ts";
import { choiceArgument, flagOption, textArgument } from "../command/parameters.ts";
import { endMsOf, type LoginSession } from "../operator/login-sessions.ts";
import { ConsoleError } from "../terminal/exit.ts";
import { formatDuration } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { tableOf } from "../terminal/table.ts";
import { authorizerOf } from "./operators-command.ts";

const ACTIONS = ["list", "kill"] as const;

interface Outcome {
  readonly action: (typeof ACTIONS)[number];
  readonly dryRun: boolean;
  readonly atMs: number;
  /** All active sessions, or those that were ended. */
  readonly sessions: readonly (LoginSession & { readonly endMs: number })[];
}

/** `sessions [list|kill ID|OPERATOR|all]`. */
export const sessionsCommand: MeshCommand = meshCommand({
  name: "sessions",
  help: "List or end dashboard login sessions.",
  details:
    "A session ends after 15 minutes without use, 8 hours after it began, when its operator logs in again or " +
    "logs out, or when it is killed. Its page then receives no more data.",
  parameters: {
    action: choiceArgument(ACTIONS, "list (default) or kill"),
    which: textArgument(
      "a session, an operator, or all",
      "a session such as s-0a1b2c3d4e5f, an operator, or all",
    ),
    dryRun: flagOption("show which sessions would end, without ending them"),
  },
  examples: ["sessions", "sessions kill s-0a1b2c3d4e5f", "sessions kill all"],
  changes: ({ action = "list", dryRun }) => action === "kill" && dryRun !== true,
  destroys: true,
  // No step-up, so that an admin can end a stolen session immediately from anywhere.
  need: ({ action, dryRun }) => (action === "kill" && dryRun !== true ? { stepUp: false } : {}),
  check: ({ action = "list", which }, refuse) => {
    if (action === "kill" && which === undefined)
      refuse("kill needs a session, an operator, or all", "which");
    if (action === "list" && which !== undefined) refuse("list takes no arguments", "which");
  },
  run: (session, { action = "list", which = "", dryRun = false }): Outcome => {
    const { logins, nowMs } = authorizerOf(session, "sessions");
    const open = logins.sessions.list(nowMs());
    const isMeant = ({ id, who }: LoginSession): boolean =>
      which === "all" || which === id || which === who;
    const meant = action === "list" ? open : open.filter(isMeant);
    if (action === "kill" && meant.length === 0 && which !== "all")
      throw new ConsoleError(
        "MESH_NO_SESSION",
        `sessions: no session is open for ${JSON.stringify(which)}`,
      );
    if (action === "kill" && !dryRun) logins.sessions.kill(which, nowMs());
    const sessions = meant.map((each) => ({ ...each, endMs: endMsOf(each) }));
    return { action, dryRun, atMs: nowMs(), sessions };
  },
  render: renderOutcome,
  changed: ({ sessions }) => sessions.length > 0,
});

function renderOutcome({ action, dryRun, sessions, atMs }: Outcome, style: Style): string {
  const page = tableOf(sessions, "no open sessions", style, {
    SESSION: ({ id }) => id,
    WHO: ({ who }) => who,
    ROLE: ({ role, way }) => (way === "break-glass" ? "observe, freeze" : role),
    BY: ({ way }) => way,
    FROM: ({ from }) => from,
    BEGAN: ({ beganMs }) => new Date(beganMs).toISOString(),
    "ENDS IN": { right: ({ endMs }) => formatDuration(Math.max(0, endMs - atMs)) },
  });
  if (action === "list" || sessions.length === 0) return page;
  return `${page}\n${dryRun ? "would be ended; nothing was done" : style.red("ended")}`;
}
