/** Shows the `ctx.progress` of a named agent while a command waits for it. */
import { systemLater } from "../../base/platform/scheduler.ts";
import { escapeControls } from "../terminal/text-width.ts";
import type { MeshSession } from "./command.ts";

const POLL_MS = 200;
/** Characters that are shown. A terminal's line is cut at its end, which is where a text grows. */
const LINE_LENGTH = 72;

/** Settles as `answer` does. Until then, a caller that listens is told the agent's progress. */
export async function withProgress<Answer>(
  { mesh, tell }: Pick<MeshSession, "mesh" | "tell">,
  agent: string,
  answer: Promise<Answer>,
): Promise<Answer> {
  if (tell === undefined) return answer;
  let isOver = false;
  let shown = "";
  const poll = async (): Promise<void> => {
    // The agent may not exist yet. Any other trouble shows in the answer.
    const inspection = await mesh.inspect(agent).catch(() => undefined);
    if (isOver) return;
    const line = lineOf(inspection?.named?.progress ?? shown);
    if (line !== shown) tell(escapeControls(line));
    shown = line;
    cancel = systemLater(POLL_MS, poll);
  };
  let cancel = systemLater(POLL_MS, poll);
  try {
    return await answer;
  } finally {
    isOver = true;
    cancel();
  }
}

function lineOf(progress: string): string {
  const characters = [...progress.replaceAll(/\s+/g, " ")];
  if (characters.length <= LINE_LENGTH) return characters.join("");
  return `…${characters.slice(1 - LINE_LENGTH).join("")}`;
}
