/** Child process for `what-if`: reads a {@link WhatIfTask} from stdin and writes JSON lines to stdout. */

import { json } from "node:stream/consumers";
import { profileNamed } from "../../../testing/simulator/faults.ts";
import { type OperableMesh, simulateWhatIf } from "../../../testing/simulator/what-if.ts";
import { readTyped } from "../../command/typed-line.ts";
import type { OperationDocument } from "../../reports/operation-report.ts";
import { formatDuration } from "../../terminal/format.ts";
import { toPlain } from "../../terminal/plain.ts";
import { COMMANDS } from "../commands.ts";
import type { WhatIfLine, WhatIfTask } from "./what-if-run.ts";

/** Virtual time between progress lines, ms. */
const TOLD_EVERY_MS = 10_000;

function say(line: WhatIfLine): void {
  process.stdout.write(`${JSON.stringify(toPlain(line))}\n`);
}

async function tryOut({ line, select, ...task }: WhatIfTask): Promise<WhatIfLine> {
  const { command, invocation } = readTyped(COMMANDS, line);
  if (command.needs !== "mesh") throw new Error(`${command.name} does not run on a mesh`);
  const args = { ...invocation.args, select };
  let last: OperationDocument | undefined;
  let toldMs = 0;
  const outcome = await simulateWhatIf({
    ...task,
    faults: profileNamed(task.faults),
    operate: async (mesh: OperableMesh) => {
      // Run the real command against the simulated mesh.
      const session = { mesh, signal: new AbortController().signal, commands: COMMANDS };
      last = (await command.runResolved(session as never, args)) as OperationDocument;
    },
    onProgress: (elapsedMs) => {
      if (elapsedMs - toldMs < TOLD_EVERY_MS) return;
      toldMs = elapsedMs;
      say({ progress: `simulated ${formatDuration(elapsedMs)}` });
    },
  });
  if (last === undefined) throw new Error(outcome.violation?.detail ?? "nothing was done");
  return { data: { last, outcome } };
}

try {
  say(await tryOut((await json(process.stdin)) as WhatIfTask));
} catch (error) {
  const { code = "CONSOLE_REHEARSAL", message } = error as { code?: string; message: string };
  say({ error: { code, message } });
}
