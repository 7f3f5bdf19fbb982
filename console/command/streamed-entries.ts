/** The output of a command with `renderEntry`: entries that leave the mesh as JSON, and are printed where the user is. */

import { jsonText } from "../terminal/text-width.ts";
import type { MeshCommand } from "./command.ts";
import { type FrontEnd, say, styleOf } from "./front-end.ts";
import type { CommandStreams } from "./mesh-connection.ts";

type Written = { readonly entry: unknown } | { readonly notice: string };

/** In the mesh: sends an entry for the user's stdout. */
export async function writeEntry(
  streams: CommandStreams | undefined,
  entry: unknown,
): Promise<void> {
  await streams?.write(JSON.stringify({ entry }));
}

/** In the mesh: sends a line for the user's stderr. */
export async function writeNotice(
  streams: CommandStreams | undefined,
  notice: string,
): Promise<void> {
  await streams?.write(JSON.stringify({ notice }));
}

/** In the user's process: streams that print the command's entries. Any other command gets `streams` as they are. */
export function printingEntries(
  frontEnd: FrontEnd,
  { renderEntry }: MeshCommand,
  isJson: boolean,
  streams: CommandStreams,
): CommandStreams {
  if (renderEntry === undefined) return streams;
  return {
    ...streams,
    async write(text) {
      const written: Written = JSON.parse(text);
      if ("notice" in written) return say(frontEnd, written.notice);
      const line = isJson ? jsonText(written.entry) : renderEntry(written.entry, styleOf(frontEnd));
      await streams.write(`${line}\n`);
    },
  };
}
