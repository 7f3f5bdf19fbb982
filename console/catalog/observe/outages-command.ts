/** `outages`: when services were down, why, and what was done. */
import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import { hasMembers } from "../../../base/api/named/devices.ts";
import type { ServiceOutage } from "../../../base/api/named/services.ts";
import { describeRestartEnd } from "../../../base/coordination/registry/agent-health.ts";
import { wallClock } from "../../../base/platform/clock.ts";
import { type MeshCommand, meshCommand } from "../../command/command.ts";
import { addressArgument, countOption, durationOption } from "../../command/parameters.ts";
import { text } from "../../command/values.ts";
import {
  DAY_MS,
  formatDuration,
  formatMoment,
  formatNumber,
  present,
} from "../../terminal/format.ts";
import { shownAddress } from "../../terminal/names.ts";
import type { Style } from "../../terminal/style.ts";
import { tableOf } from "../../terminal/table.ts";
import { escapeControls } from "../../terminal/text-width.ts";

const DEFAULT_LIMIT = 200;

const NO_OUTAGES = "only services have outages; `inspect` shows its failures";

/** `outages` as JSON prints it. */
interface OutagesReport {
  /** Newest first. */
  readonly outages: readonly ServiceOutage[];
  /** How many match, including those beyond the limit. */
  readonly total: number;
  /** Ms since the epoch. */
  readonly nowMs: number;
}

/** `outages [NAME] [--since 12h]`. */
export const outagesCommand: MeshCommand = meshCommand({
  name: "outages",
  help: "List when services were down, with the reason and the restarts, newest first.",
  details: "Outages are stored for 30 days, and outlast restarts of the mesh.",
  parameters: {
    name: addressArgument(
      text("a service such as service:auth").optional(),
      "a service such as service:auth or just auth, or a kind such as service:* (default: all)",
      { fixed: NO_OUTAGES, child: NO_OUTAGES },
    ),
    since: durationOption(1, 366 * DAY_MS, "only outages within this time, such as 12h"),
    limit: countOption(1, 100_000, `maximum number of outages to list (default: ${DEFAULT_LIMIT})`),
  },
  examples: ["outages", "outages --since 12h", "outages service:auth"],
  changes: false,
  run: async ({ mesh }, { name, since, limit = DEFAULT_LIMIT }): Promise<OutagesReport> => {
    const services = mesh.devices?.services;
    if (services === undefined)
      throw new MeshError(
        "MESH_UNKNOWN_KIND",
        "this mesh has no services; list them under remote-kinds, with http, or start it with --docker",
      );
    const nowMs = wallClock.nowMs();
    const all = await services.outages({
      service: name && wholeName(mesh, name),
      fromMs: since && nowMs - since,
    });
    return { outages: all.slice(0, limit), total: all.length, nowMs };
  },
  render: renderOutages,
});

/** A key alone is enough if only one kind can be meant. */
function wholeName({ devices }: Mesh, name: string): string {
  const kinds = [...(devices?.kinds.values() ?? [])].filter(hasMembers);
  if (name.includes(":")) return name;
  const meant = kinds.filter(
    ({ http, name: kind }) =>
      kinds.length === 1 ||
      devices?.services?.states().has(`${kind}:${name}`) ||
      Object.hasOwn(http?.members ?? {}, name),
  );
  if (meant.length === 1) return `${meant[0].name}:${name}`;
  throw new InvalidOptionError("name", name, `a kind and a key, such as ${kinds[0].name}:${name}`);
}

function renderOutages({ outages, total, nowMs }: OutagesReport, style: Style): string {
  const table = tableOf(outages, "no outages", style, {
    SERVICE: ({ service }) => shownAddress(service),
    BEGAN: ({ startMs }) => formatMoment(startMs),
    LASTED: ({ startMs, endMs }) =>
      endMs === undefined
        ? style.red(`${formatDuration(Math.max(0, nowMs - startMs))} so far`)
        : formatDuration(endMs - startMs),
    RESTARTS: restartsOf,
    REASON: reasonOf,
  });
  const left = total - outages.length;
  return present([table, left > 0 && `and ${formatNumber(left)} older ones (--limit)`]).join("\n");
}

/** Has a restart's error too, because a long text would widen any column but the last. */
function reasonOf({ reason, isMaintenance, restarts }: ServiceOutage): string {
  const error = restarts.at(-1)?.error;
  return escapeControls(
    `${isMaintenance ? "(maintenance) " : ""}${reason}${error ? `; the last restart: ${error}` : ""}`,
  );
}

function restartsOf({ restarts, isGivenUp }: ServiceOutage): string {
  const last = restarts.at(-1);
  return present([
    `${restarts.length}`,
    last && last.exitCode !== 0 && (last.error ? "failed" : describeRestartEnd(last)),
    isGivenUp && "given up",
  ]).join(", ");
}
