/** Terminal colours. On for terminals and off for pipes, unless NO_COLOR or FORCE_COLOR is set. */
import pc from "picocolors";
import type { Output } from "./streams.ts";

/** Style functions and the output width. */
export interface Style {
  readonly colour: boolean;
  /** Width in columns; undefined if lines need not be truncated. */
  readonly width: number | undefined;
  readonly bold: (text: string) => string;
  readonly dim: (text: string) => string;
  readonly red: (text: string) => string;
  readonly green: (text: string) => string;
  readonly yellow: (text: string) => string;
  readonly cyan: (text: string) => string;
}

/** Creates style functions, with or without colours. */
export function createStyle(colour: boolean, width?: number): Style {
  const { bold, dim, red, green, yellow, cyan } = pc.createColors(colour);
  return Object.freeze({ colour, width, bold, dim, red, green, yellow, cyan });
}

/** The style functions and width for a stream. */
export function styleFor(stream: Output, env: Readonly<Record<string, string | undefined>>): Style {
  return createStyle(
    wantsColour(stream, env),
    stream.isTTY ? stream.columns || undefined : undefined,
  );
}

/** Colours a state name by severity. */
export function styleState(state: string, style: Style): string {
  switch (state) {
    case "active":
    case "running":
    case "FULL":
    case "CLOSED":
    case "accepted":
    case "ok":
      return style.green(state);
    case "degraded":
    case "frozen":
    case "restarting":
    case "starting":
    case "stopping":
    case "waiting":
    case "warn":
    case "attention":
    case "DEGRADED_LIGHT":
    case "DEGRADED_MODERATE":
    case "HALF_OPEN":
      return style.yellow(state);
    case "offline":
    case "quarantined":
    case "blocked":
    case "rejected":
    case "dropped":
    case "fail":
    case "critical":
    case "DEGRADED_SEVERE":
    case "EMERGENCY":
    case "OPEN":
      return style.red(state);
    default:
      return state;
  }
}

function wantsColour(stream: Output, env: Readonly<Record<string, string | undefined>>): boolean {
  // https://no-color.org: present and not empty, whatever its value. It wins over FORCE_COLOR.
  if (env.NO_COLOR) return false;
  const forced = env.FORCE_COLOR;
  if (forced !== undefined) return forced !== "0" && forced !== "false";
  return stream.isTTY === true && env.TERM !== "dumb";
}
