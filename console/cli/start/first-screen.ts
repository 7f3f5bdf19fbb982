/** The lines that `start` prints on a terminal before its first prompt. */
import { hasOnlyKinds, type Settings } from "../../command/settings.ts";

const DEMO = [
  "",
  "These are demo agents, which replay measured latencies. Three things to type:",
  "  cascade sync   makes them act at one moment",
  "  tree           shows their supervision tree",
  "  help init      shows how to start your own: `init --tree` writes a small supervised plant",
  "",
];

/** Introduces the demo agents if the mesh runs them, and says how to get help and how to leave. */
export function firstScreen(settings: Settings): readonly string[] {
  const isDemo = (settings.agent ?? settings.tree) === undefined && !hasOnlyKinds(settings);
  return [...(isDemo ? DEMO : []), "help lists commands; .exit or Ctrl-D stops this mesh"];
}
