/** The incidents of a mesh as lines for a prompt. */
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { Incident } from "../../base/api/services/incident-api.ts";
import { shortened } from "../terminal/format.ts";
import { shownAddress } from "../terminal/names.ts";
import { RateLimitedLines } from "../terminal/rate-limited-lines.ts";
import { escapeControls } from "../terminal/text-width.ts";

/** Maximum lines in five seconds, of the incidents that leave an agent down, and again of all others. */
const MAX_LINES = 5;
/** Maximum characters of an error. */
const MAX_ERROR = 160;

/** Prints a line for each incident from now on, rate-limited. Returns a function that ends that. */
export function followIncidents(mesh: Mesh, print: (line: string) => void): () => void {
  // Separate limits, so that a burst of crashes cannot hide the quarantine that ends it.
  const [down, others] = ["agents that stay down", "incidents"].map(
    (subject) =>
      new RateLimitedLines(print, MAX_LINES, (count) => `${count} about ${subject}; see logs`),
  );
  const forget = mesh.on("incident", (incident) => {
    const { subject, decision } = incident;
    const staysDown = ["quarantine", "stop", "keep-state"].includes(decision);
    (staysDown ? down : others).add(lineOf(incident), `${subject} ${decision}`);
  });
  return () => {
    forget();
    others.flush();
    down.flush();
  };
}

function lineOf({ subject, error, decision }: Incident): string {
  const reason = escapeControls(shortened(error.split("\n")[0], MAX_ERROR));
  return `${shownAddress(subject)}: ${reason} → ${decision}`;
}
