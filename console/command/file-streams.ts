/** Opens the files that a command reads and writes, in the process of its user. */
import { rmSync } from "node:fs";
import { type FileHandle, lstat, open, realpath, rename, rm } from "node:fs/promises";
import { basename, dirname, resolve } from "node:path";
import type { Readable } from "node:stream";
import { removeAbandonedParts } from "../../base/platform/files/abandoned-parts.ts";
import { ConsoleError, errorMessageOf } from "../terminal/exit.ts";
import { escapePage } from "../terminal/text-width.ts";
import type { StreamPaths } from "./command.ts";
import type { FrontEnd } from "./front-end.ts";
import type { CommandStreams } from "./mesh-connection.ts";
import { beforeProcessEnds } from "./stop-signals.ts";

/** The path that stands for stdin or stdout. */
export const STANDARD_STREAM = "-";

/**
 * Runs `task` with the streams of these paths. An output file is private to its owner, and gets its name only if the
 * task succeeds. Until then it is a temporary file, which a failure or a signal deletes. A pipe or a device is written
 * directly. Rejects with CONSOLE_FILE if a file cannot be read or written.
 */
export async function withStreams<T>(
  frontEnd: FrontEnd,
  { input, output }: StreamPaths,
  task: (streams: CommandStreams) => Promise<T>,
): Promise<T> {
  const { stdin, stdout, cwd } = frontEnd;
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
  let reader: Readable | undefined;
  let chunks: AsyncIterator<Uint8Array | string> | undefined;
  using _ =
    partial === undefined
      ? undefined
      : beforeProcessEnds(frontEnd, () => rmSync(partial, { force: true }));
  try {
    // A directory may be writable although it cannot be listed. If it is neither, opening the file reports why.
    if (file !== undefined)
      await removeAbandonedParts(dirname(file), basename(file)).catch(() => {});
    if (from !== undefined) source = await open(from).catch(failure(from));
    if (to !== undefined) target = await open(partial ?? to, "w", 0o600).catch(failure(to));
    const result = await task({
      async read() {
        reader ??= source?.createReadStream({ autoClose: false }) ?? stdin;
        chunks ??= reader[Symbol.asyncIterator]();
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
    // Closing the iterator instead would wait for the next chunk of a silent input.
    reader?.destroy();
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
