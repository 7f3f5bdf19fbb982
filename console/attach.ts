/** The `attach` command: opens a REPL on a mesh that runs in another process. */

import { DATA } from "./command/arguments.ts";
import { type FrontEndCommand, frontEndCommand, type Parameter } from "./command/command.ts";
import { dataFolder, say } from "./command/front-end.ts";
import { choiceOption } from "./command/parameters.ts";
import { ControlClient } from "./control/control-client.ts";
import { languageModel, MODEL_PARAMETERS } from "./grammar/language-model.ts";
import { ROLES, type Role } from "./operator/role.ts";
import { Repl, type ReplOutcome } from "./repl.ts";
import { EXIT } from "./terminal/exit.ts";

/** The mesh to connect to, and `--role`, which lets the user restrict their own session to a lower role. */
export const ATTACH_PARAMETERS: {
  readonly data: Parameter<string | undefined>;
  readonly role: Parameter<Role | undefined>;
} = {
  data: DATA,
  role: choiceOption(
    "role",
    ROLES,
    `limit this session to a role: ${ROLES.join(", ")} (default: the role of the socket's owner)`,
  ),
};

/** `attach [--data DIR] [--role ROLE]`. */
export const attachCommand: FrontEndCommand = frontEndCommand({
  name: "attach",
  help: "Open a REPL on a running mesh. The mesh keeps running when you leave.",
  details:
    "Reads one command per line from stdin, which may be a pipe. Each command finishes before the next starts. " +
    "With --json, each prints one line of JSON. Alerts are printed on stderr, and at a terminal incidents too. Exit code 1 if any command failed.",
  parameters: { ...ATTACH_PARAMETERS, ...MODEL_PARAMETERS },
  examples: [
    "attach",
    "attach --data /srv/mesh",
    "attach --role observe",
    "echo status | mesh-30k attach --json",
  ],
  run: async (frontEnd, { data, role, ...flags }): Promise<ReplOutcome> => {
    const model = languageModel(frontEnd.env, flags);
    const directory = dataFolder(frontEnd, data);
    const line = await ControlClient.connect(directory, frontEnd.env);
    if (role !== undefined) line.narrow("socket", role);
    const repl = new Repl({ ...frontEnd, data: directory }, line, model);
    line.followAlerts((alert) => repl.noticeAlert(alert));
    if (repl.interactive) line.followNotices((notice) => repl.notice(notice));
    try {
      if (repl.interactive)
        say(
          frontEnd,
          `attached to process ${line.pid}: help lists commands, .exit or Ctrl-D leaves`,
        );
      const outcome = await repl.run();
      if (repl.interactive && !outcome.lost) say(frontEnd, "detached; the mesh keeps running");
      return outcome;
    } finally {
      line.close();
    }
  },
  render: () => "",
  toJson: () => undefined,
  exitCode: (outcome) => {
    if (outcome.lost) return EXIT.unavailable;
    return outcome.failed > 0 && !outcome.interactive ? EXIT.failure : EXIT.ok;
  },
});
