/** Terminal colours. On for terminals and off for pipes, unless NO_COLOR or FORCE_COLOR is set. */
import pc from "picocolors";
import type { Output } from "./streams.ts";

type StyleName = "bold" | "dim" | "red" | "green" | "yellow" | "cyan";

/** Style functions and the output width. */
export interface Style extends Readonly<Record<StyleName, (text: string) => string>> {
  readonly colour: boolean;
  /** Width in columns; undefined if lines need not be truncated. */
  readonly width: number | undefined;
}

/** Creates style functions, with or without colours. */
export function createStyle(colour: boolean, width?: number): Style {
  const { bold, dim, red, green, yellow, cyan } = pc.createColors(colour);
  return Object.freeze({ colour, width, bold, dim, red, green, yellow, cyan });
}

/** The style functions and width for a stream. */
export function styleFor(stream: Output, env: NodeJS.ProcessEnv): Style {
  return createStyle(
    wantsColour(stream, env),
    stream.isTTY ? stream.columns || undefined : undefined,
  );
}

const GOOD = ["active", "running", "FULL", "CLOSED", "accepted", "ok"];
const PASSING = ["frozen", "restarting", "starting", "stopping", "waiting", "HALF_OPEN"];
const DEGRADED = ["degraded", "warn", "attention", "DEGRADED_LIGHT", "DEGRADED_MODERATE"];
const DOWN = ["offline", "quarantined", "blocked", "DEGRADED_SEVERE", "EMERGENCY", "OPEN"];
const FAILED = ["rejected", "dropped", "fail", "critical"];

/** Colours a state name by severity. */
export function styleState(state: string, style: Style): string {
  if (GOOD.includes(state)) return style.green(state);
  if (PASSING.includes(state) || DEGRADED.includes(state)) return style.yellow(state);
  return DOWN.includes(state) || FAILED.includes(state) ? style.red(state) : state;
}

function wantsColour(stream: Output, env: NodeJS.ProcessEnv): boolean {
  // https://no-color.org: present and not empty, whatever its value. It wins over FORCE_COLOR.
  if (env.NO_COLOR) return false;
  const forced = env.FORCE_COLOR;
  if (forced !== undefined) return forced !== "0" && forced !== "false";
  return stream.isTTY === true && env.TERM !== "dumb";
}
