/** `tap`: shows each turn of an agent as it happens. */

import type { TapEntry } from "../../../base/api/services/tap-api.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { STANDARD_STREAM } from "../../command/file-streams.ts";
import { addressArgument, countOption } from "../../command/parameters.ts";
import { writeEntry, writeNotice } from "../../command/streamed-entries.ts";
import { text } from "../../command/values.ts";
import { renderTapEntry } from "../../reports/tapped-turns.ts";

/** `tap AGENT [--count N]`. */
export const tapCommand: MeshCommand = meshCommand({
  name: "tap",
  help: "Show each turn of an agent as it happens, until Ctrl-C or --count.",
  details:
    "A turn shows its sender, its message, the answer or error, what it sent, the fields that changed, and its " +
    "duration. A tap follows its agent through restarts. In a flood it counts the turns that it skips. --json " +
    "prints one JSON document per line.",
  parameters: {
    agent: addressArgument(text("an agent such as line-1/pump-2 or room:lobby"), "an agent"),
    count: countOption(1, 1_000_000, "stop after this many turns"),
  },
  examples: ["tap line-1/pump-2", "tap sensor-SN7 --count 5 --json"],
  changes: false,
  isEndless: true,
  streams: () => ({ output: STANDARD_STREAM }),
  run: async ({ mesh, streams, signal }, { agent, count }) => {
    const entries = await mesh.tap(/^\d+$/.test(agent) ? mesh.address(Number(agent)) : agent, {
      signal,
    });
    let turns = 0;
    await writeNotice(streams, `tapping ${agent}; Ctrl-C ends it`);
    for await (const entry of entries) {
      await writeEntry(streams, entry);
      if (entry.type === "turn" && ++turns === count) return;
    }
    if (!signal.aborted) await writeNotice(streams, `${agent} has ended`);
  },
  renderEntry: (entry, style) => renderTapEntry(entry as TapEntry, style),
  render: () => "",
});
