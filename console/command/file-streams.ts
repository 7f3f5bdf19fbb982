/** Opens the files that a command reads and writes, in the process of its user. */
import { type FileHandle, open, rename, rm } from "node:fs/promises";
import { resolve } from "node:path";
import { ConsoleError, errorMessageOf } from "../terminal/exit.ts";
import { escapePage } from "../terminal/text-width.ts";
import type { StreamPaths } from "./command.ts";
import type { FrontEnd } from "./front-end.ts";
import type { CommandStreams } from "./mesh-connection.ts";

/** The path that stands for stdin or stdout. */
export const STANDARD_STREAM = "-";

/**
 * Runs `task` with the streams of these paths. An output file is private to its owner, and gets its name only if the
 * task succeeds. Rejects with CONSOLE_FILE if a file cannot be read or written.
 */
export async function withStreams<T>(
  { stdin, stdout, cwd }: FrontEnd,
  { input, output }: StreamPaths,
  task: (streams: CommandStreams) => Promise<T>,
): Promise<T> {
  const [from, to] = [input, output].map((path) =>
    path === undefined || path === STANDARD_STREAM ? undefined : resolve(cwd, path),
  );
  const partial = `${to}.${process.pid}.part`;
  const failure = (path: string | undefined) => (error: unknown) => {
    throw new ConsoleError("CONSOLE_FILE", `${path ?? "stdin"}: ${errorMessageOf(error)}`);
  };
  let source: FileHandle | undefined;
  let target: FileHandle | undefined;
  let chunks: AsyncIterator<Uint8Array | string> | undefined;
  try {
    if (from !== undefined) source = await open(from).catch(failure(from));
    if (to !== undefined) target = await open(partial, "w", 0o600).catch(failure(to));
    const result = await task({
      async read() {
        chunks ??= (source?.createReadStream({ autoClose: false }) ?? stdin)[
          Symbol.asyncIterator
        ]();
        const { done, value } = await chunks.next().catch(failure(from));
        return done ? undefined : Buffer.from(value);
      },
      write(text) {
        if (target !== undefined) return target.writeFile(text).catch(failure(to));
        return new Promise((written, failed) =>
          stdout.write(stdout.isTTY ? escapePage(text) : text, (error) =>
            error ? failed(error) : written(),
          ),
        );
      },
    });
    if (to !== undefined) {
      await target?.sync().catch(failure(to));
      await target?.close();
      await rename(partial, to).catch(failure(to));
    }
    return result;
  } finally {
    await chunks?.return?.();
    await source?.close();
    await target?.close();
    if (target !== undefined) await rm(partial, { force: true });
  }
}
