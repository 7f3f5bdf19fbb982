/** Opens the files that a command reads and writes, in the process of its user. */
import { type FileHandle, lstat, open, realpath, rename, rm } from "node:fs/promises";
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
 * task succeeds. A pipe or a device is written directly. Rejects with CONSOLE_FILE if a file cannot be read or written.
 */
export async function withStreams<T>(
  { stdin, stdout, cwd }: FrontEnd,
  { input, output }: StreamPaths,
  task: (streams: CommandStreams) => Promise<T>,
): Promise<T> {
  const [from, to] = [input, output].map((path) =>
    path === undefined || path === STANDARD_STREAM ? undefined : resolve(cwd, path),
  );
  const file = to === undefined ? undefined : await replaceableFile(to);
  const partial = file === undefined ? undefined : `${file}.${process.pid}.part`;
  const failure = (path: string | undefined) => (error: unknown) => {
    throw new ConsoleError("CONSOLE_FILE", `${path ?? "stdin"}: ${errorMessageOf(error)}`);
  };
  let source: FileHandle | undefined;
  let target: FileHandle | undefined;
  let chunks: AsyncIterator<Uint8Array | string> | undefined;
  try {
    if (from !== undefined) source = await open(from).catch(failure(from));
    if (to !== undefined) target = await open(partial ?? to, "w", 0o600).catch(failure(to));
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
    if (file !== undefined && partial !== undefined) {
      await target?.sync().catch(failure(to));
      await target?.close();
      await rename(partial, file).catch(failure(to));
    }
    return result;
  } finally {
    await chunks?.return?.();
    await source?.close();
    await target?.close();
    if (target !== undefined && partial !== undefined) await rm(partial, { force: true });
  }
}

/**
 * The regular file that `path` names or links to, or `path` if nothing is there. Undefined for anything else, which a
 * rename would destroy: a pipe, a device such as /dev/null, or a link that leads to no path, such as /dev/stdout.
 */
async function replaceableFile(path: string): Promise<string | undefined> {
  // If the path cannot be reached, opening it reports why.
  const resolved = await realpath(path).catch(() => path);
  const found = await lstat(resolved).catch(() => undefined);
  return found === undefined || found.isFile() ? resolved : undefined;
}
