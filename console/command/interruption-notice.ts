/** Tells the user that a command was interrupted when it may have made a part of its changes. */
import { NoMeshError } from "../terminal/exit.ts";
import { type FrontEnd, say } from "./front-end.ts";
import type { CommandStreams } from "./mesh-connection.ts";
import { beforeProcessEnds } from "./stop-signals.ts";

/**
 * Runs `task`, which changes nothing until it has read all its input. From then on, prints `notice` to stderr if the
 * process is ended, `signal` aborts the task, or the mesh is lost. Rejects as `task` does.
 */
export async function withInterruptionNotice<T>(
  frontEnd: FrontEnd,
  notice: string,
  signal: AbortSignal | undefined,
  streams: CommandStreams,
  task: (streams: CommandStreams) => Promise<T>,
): Promise<T> {
  let hasReadAll = false;
  function tell(): void {
    // On a terminal, the cursor is at the end of a progress line.
    if (hasReadAll) say(frontEnd, frontEnd.stderr.isTTY === true ? `\n${notice}` : notice);
  }
  using _ = beforeProcessEnds(frontEnd, tell);
  try {
    return await task({
      write: (text) => streams.write(text),
      async read() {
        const chunk = await streams.read();
        hasReadAll = chunk === undefined;
        return chunk;
      },
    });
  } catch (error) {
    if (error instanceof NoMeshError || signal?.aborted === true) tell();
    throw error;
  }
}
