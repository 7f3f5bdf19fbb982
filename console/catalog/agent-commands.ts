/** Commands about agents: inspect, agents, restart, kill. */

import { InvalidOptionError, MeshError } from "../../base/api/actor/errors.ts";
import type { ListedAgent } from "../../base/api/mesh/inspection-api.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { kindOfName } from "../../base/api/named/name.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import {
  IMPEDANCE_CLASSES,
  type ImpedanceClass,
} from "../../base/coordination/topology/impedance-class.ts";
import { wallClock } from "../../base/platform/clock.ts";
import { childrenOfExport } from "../command/agent-names.ts";
import { type BlastRadius, workersOf } from "../command/blast-radius.ts";
import { type MeshCommand, meshCommand, type Parameter } from "../command/command.ts";
import { isNameIn } from "../command/named-call.ts";
import { choiceOption, countOption, flagOption, textOption } from "../command/parameters.ts";
import { choice, text } from "../command/values.ts";
import { freezeFinder, freezesOf, frozenCountsOf } from "../reports/barriers.ts";
import { childrenWithin } from "../reports/child-counts.ts";
import { describeFailedStarts } from "../reports/failed-starts.ts";
import { type InspectionReport, renderInspection } from "../reports/inspection.ts";
import { renderSilence, type Silence, silenceOfListing } from "../reports/silent-nodes.ts";
import { renderSkipped } from "../reports/skipped-agents.ts";
import { withRestartsColumn } from "../reports/top-frame.ts";
import { usageError } from "../terminal/exit.ts";
import { formatCount, present } from "../terminal/format.ts";
import { typedAddress } from "../terminal/names.ts";
import { type ListedRow, listedColumns } from "../terminal/row.ts";
import { tableOf } from "../terminal/table.ts";
import { escapeControls } from "../terminal/text-width.ts";

const STATES = ["active", "degraded", "offline", "quarantined"] as const;
const WHOLE_KIND = /^[^:]+:\*$/;
/** An error counts as recent for this long, as in the order of `--worst`, ms. */
const RECENT_MS = 5 * 60_000;
const NO_SNAPSHOT = "without a snapshot hook";
const CLASSES = IMPEDANCE_CLASSES.map((known) => known.name);
/** `CLASS_D_GPU`, `D_GPU`, `GPU` and `D` name the same class. */
const CLASS_OF_WORD: ReadonlyMap<string, ImpedanceClass> = new Map(
  CLASSES.flatMap((name) => {
    const [, letter, word] = name.split("_");
    return [name, `${letter}_${word}`, word, letter].map((each) => [each, name] as const);
  }),
);

/** A positional address parameter. */
export const ADDRESS: Parameter<string> = Object.freeze({
  schema: text("an address such as sector-7/cluster-4/agent-12"),
  help: "an address such as sector-7/cluster-4/agent-12, or a named agent such as lamp:porch",
  place: "positional",
  complete: "address",
} as const);

/** `inspect`: shows everything about one address. */
export const inspectCommand: MeshCommand = meshCommand({
  name: "inspect",
  help: "Show an agent, cluster or sector in detail: state, current message, queue, restarts.",
  details:
    "Works even when every worker is blocked; only the agent's own state is then unavailable. A named agent that is " +
    "not active is read from the store. A number is read as a ref, such as one in an agent's state.",
  parameters: { address: ADDRESS },
  examples: [
    "inspect sector-7/cluster-4/agent-12",
    "inspect sector-7/cluster-4 --json",
    "inspect lamp:porch",
  ],
  changes: false,
  run: async ({ mesh }, { address }): Promise<InspectionReport> => {
    const found = await mesh.inspect(/^\d+$/.test(address) ? Number(address) : address);
    const frozen = await freezesOf(mesh, found.address);
    const place = found.cluster?.clusterId ?? found.sector?.sectorId;
    return {
      ...found,
      ...(frozen.length > 0 && { frozen }),
      ...(place !== undefined && frozenCountsOf(mesh, place)),
    };
  },
  render: renderInspection,
});

/** `agents`: lists rows of the registry. */
export const agentsCommand: MeshCommand = meshCommand({
  name: "agents",
  help: "List agents and their spawned children, with their registry data.",
  parameters: {
    class: {
      schema: choice([...CLASS_OF_WORD.keys()]).optional(),
      help: `filter by class, or its letter: ${CLASSES.join(", ")}`,
      value: "class",
      complete: CLASSES,
    },
    state: choiceOption("state", STATES, `filter by state: ${STATES.join(", ")}`),
    capability: textOption("name", "the name of a capability", "filter by capability"),
    within: {
      schema: text("an address such as sector-7 or sector-7/cluster-4").optional(),
      help: "filter by sector or cluster, or by kind: lamp:*",
      place: "word",
      value: "address",
      complete: "address",
    },
    stored: flagOption("list the names of a kind's stored agents instead"),
    after: textOption("name", "the name of an agent", "with --stored: continue after this name"),
    slow: flagOption("slowest first"),
    worst: flagOption("down first, then failing, then slowest"),
    down: flagOption("only agents that are offline or quarantined"),
    failing: flagOption("like --down, and those with a recent error"),
    restarts: flagOption(
      "only agents that have crashed or restarted, or whose children have; most restarts first",
    ),
    remote: flagOption("only devices, services and adapters' agents"),
    limit: countOption(1, 10_000_000, "maximum number of agents to list (default: 100)"),
  },
  examples: [
    "agents --slow --limit 10",
    "agents --restarts",
    "agents --class gpu --state degraded --within sector-7",
    "agents 'lamp:*' --stored",
    "agents 'service:*' --worst",
  ],
  changes: false,
  check: ({ within, stored, after, limit, ...filters }, refuse) => {
    if ((filters.down || filters.failing) && filters.restarts)
      refuse("--restarts excludes --down and --failing", "restarts");
    if (stored !== true && after === undefined) return;
    if (stored === true && WHOLE_KIND.test(within ?? "") && Object.keys(filters).length === 0)
      return;
    const expected =
      "a kind and no other filter, as in `agents 'lamp:*' --stored --after lamp:porch`";
    refuse(`stored: expected ${expected}`, "stored");
  },
  run: async ({ mesh }, args): Promise<readonly ListedRow[] | StoredPage> => {
    const { class: word, state, capability, within, slow, worst, restarts, remote, limit } = args;
    if (args.stored === true) return storedPage(mesh, within as string, args.after, limit ?? 100);
    const filter = defined({ class: CLASS_OF_WORD.get(word ?? ""), state, capability, within });
    const rows = await mesh.listAgents({
      ...filter,
      // By restarts, a child counts in its ancestor's row.
      children: restarts !== true,
      ...defined({ slow, worst, restarts, remote }),
      // The worst come first, so the limit cuts off none that match while others are listed.
      ...((args.down || args.failing) && { worst: true }),
      limit: limit ?? 100,
    });
    const isWanted = (row: ListedRow): boolean =>
      args.down ? isDown(row) : !args.failing || isDown(row) || hasFailedRecently(row);
    return listedRows(mesh, rows.filter(isWanted), silenceOfListing(mesh, rows));
  },
  render: (data, style) => {
    if (!("names" in data)) {
      const usual = listedColumns(data, style);
      const hasRestarts = data.some((row) => row.restarts !== undefined);
      const page = tableOf(
        data,
        "no agents match",
        style,
        hasRestarts ? withRestartsColumn(usual) : usual,
      );
      return renderSilence(page, data[0] ?? {}, style);
    }
    const more = data.more && style.dim(`more: --after ${typedAddress(data.names.at(-1) ?? "")}`);
    return present([...data.names, more]).join("\n") || "no agents are stored";
  },
});

/** The notes of a dry run on the children that end when the agents at `address` restart. */
async function endingChildren(mesh: Mesh, address: string): Promise<string[]> {
  // A named agent has no children, and those that run an export are the restarted agents.
  if (isNameIn(mesh, address) || (await childrenOfExport(mesh, address)).length > 0) return [];
  const { children, silent } = await childrenWithin(mesh, address);
  return present([
    children &&
      `A restart also ends ${formatCount(children.total, "spawned child", "spawned children")}.`,
    silent && `The count of children is partial, because ${silent.join("; ")}.`,
  ]);
}

function isDown({ downReason, isUnprobed }: ListedRow): boolean {
  return downReason !== undefined && !isUnprobed;
}

function hasFailedRecently({ isFailing, lastError }: ListedRow): boolean {
  return isFailing || (lastError !== undefined && wallClock.nowMs() - lastError.atMs < RECENT_MS);
}

/**
 * The result is an array, so each row says which nodes are left out. Without a row to say so, it throws
 * MESH_NODE_SILENT instead of reporting that no agent matches.
 */
function listedRows(mesh: Mesh, rows: readonly ListedAgent[], silence: Silence): ListedRow[] {
  if (rows.length === 0 && silence.silent !== undefined)
    throw new MeshError(
      "MESH_NODE_SILENT",
      `agents: none match on the nodes that answer, but ${silence.silent.join("; ")}`,
    );
  const freezes = freezeFinder(mesh);
  return rows.map((row) => ({
    ...row,
    ...(freezes(row).length > 0 && { isFrozen: true }),
    ...silence,
  }));
}

interface StoredPage {
  readonly names: readonly string[];
  readonly more: boolean;
}

/** Also lists a kind that the module no longer exports. */
async function storedPage(
  { named }: Mesh,
  selection: string,
  after: string | undefined,
  limit: number,
): Promise<StoredPage> {
  const kind = selection.slice(0, -2);
  const kinds = Object.keys((await named?.counts()) ?? {});
  if (named === undefined || !kinds.includes(kind))
    throw new InvalidOptionError(
      "kind",
      kind,
      `a kind of this mesh (${kinds.join(", ") || "it has none"})`,
    );
  const names = await named.stored(kind, { after, limit: limit + 1 });
  return { names: names.slice(0, limit), more: names.length > limit };
}

/** `restart`: keeps the mailbox, and the stored state unless `--reset` is given. */
export const restartCommand: MeshCommand = meshCommand({
  name: "restart",
  help: "Restart an agent, a role, a cluster or a sector, with its mailbox and its stored state.",
  details:
    "An export restarts the children that run it. An agent without a snapshot hook loses its state. --reset also deletes the stored states; `undo` restores them as long as their workers are still " +
    "running, and those of named agents in a data directory for a day. " +
    "At a terminal, a restart that deletes a state asks first. A named agent is reset only by its name, which deletes its state and schedule. `lamp:*` restarts the " +
    "active agents of a kind, which with --reset requires the admin role and a step-up.",
  parameters: {
    address: { ...ADDRESS, takesRole: true, takesExport: true },
    reset: flagOption("delete the stored states, and start with init"),
    keepState: flagOption("keep the stored states, which is the default"),
    restore: textOption(
      "id",
      "the reset id of an earlier restart",
      "restore the stored states that an earlier restart reset, over any later changes",
    ),
    skipChanged: flagOption(
      "with --restore: skip the named agents that have changed since, as undo does",
    ),
    yes: flagOption("do not ask"),
  },
  examples: [
    "restart sector-7/cluster-4/agent-12",
    "restart sector-7",
    "restart lamp:porch --reset",
  ],
  changes: true,
  question: async ({ address, reset, restore, yes }, mesh) => {
    if (yes || restore !== undefined) return undefined;
    if (!address.includes(":")) {
      const plan = await mesh.call("restart", { address, ...defined({ reset }), dryRun: true });
      const loss = (plan as BlastRadius).notes.find((note) => note.includes(NO_SNAPSHOT));
      if (!reset) return loss;
      const advice = loss ?? "Without --reset, it stays.";
      return `This resets the state of ${escapeControls(address)}, and deletes what is stored. ${advice}`;
    }
    const { kinds = [], remoteKinds = [] } = mesh.size;
    const kind = kindOfName(address);
    if (!reset) return undefined;
    if (!kinds.includes(kind) || remoteKinds.includes(kind)) return undefined;
    const agents = WHOLE_KIND.test(address) ? `all active agents of ${kind}` : address;
    return `This deletes the state, rows, schedule and runs of ${escapeControls(agents)}. Without --reset, they stay.`;
  },
  warnings: async ({ address, restore }, mesh) => {
    const children = await endingChildren(mesh, address);
    const unsaved = restore === undefined ? await mesh.countUnsaved(address) : 0;
    if (unsaved === 0) return children;
    const agents = unsaved === undefined ? "any agent" : formatCount(unsaved, "agent");
    return [`The state of ${agents} ${NO_SNAPSHOT} is lost permanently.`, ...children];
  },
  // Not `destroys`, which would hide the dashboard's restart button from the role operate.
  need: (args) =>
    WHOLE_KIND.test(args.address) &&
    (args.reset === true || args.restore !== undefined) &&
    !("dryRun" in args && args.dryRun)
      ? { role: "admin", stepUp: true }
      : {},
  find: (mesh, { address, restore }) =>
    isNameIn(mesh, address) && !WHOLE_KIND.test(address) && restore === undefined
      ? mesh.why(address)
      : undefined,
  run: async ({ mesh }, { address, reset, keepState, restore, skipChanged }) => {
    if (reset && (keepState || restore !== undefined))
      throw usageError("restart", "--reset excludes --keep-state and --restore", "reset");
    const restoresNamed = restore !== undefined && isNameIn(mesh, address);
    const options = {
      ...(reset === true && { keepState: false }),
      ...defined({ restore }),
      ...((restoresNamed || skipChanged) && { skipChanged: skipChanged === true }),
    };
    const isRemote = isNameIn(mesh, address) && mesh.devices?.kinds.has(kindOfName(address));
    const statesLost = restore === undefined ? await mesh.countUnsaved(address) : 0;
    const result = await mesh.restart(address, options);
    return {
      address,
      ...result,
      ...(statesLost ? { statesLost } : {}),
      ...(isRemote && { isRemote }),
    };
  },
  render: (result, style) => {
    const {
      address,
      restarted,
      statesReset = 0,
      statesRestored,
      statesLost,
      resetId,
      isRemote,
      failed,
    } = result;
    const outcome = present([
      (failed === undefined || restarted > 0) &&
        style.green(`${formatCount(restarted, "agent")} restarted`),
      failed !== undefined && style.red(describeFailedStarts(failed, address)),
      statesLost !== undefined &&
        style.yellow(`the state of ${formatCount(statesLost, "agent")} ${NO_SNAPSHOT} is lost`),
    ]);
    const done = `${address}: ${outcome.join(", ")}`;
    if (isRemote)
      return `${done} in the mesh only. This cannot restart a device or service itself; heal ${typedAddress(address)} runs the restart command of a service that is down`;
    if (statesRestored !== undefined)
      return [
        `${done}, ${formatCount(statesRestored, "stored state")} restored`,
        ...renderSkipped(result, style),
      ].join("\n");
    if (statesReset === 0) return done;
    const reset = style.yellow(`${formatCount(statesReset, "stored state")} reset`);
    return `${done}, ${reset}\nTo reverse that: undo, or restart ${typedAddress(address)} --restore ${resetId}`;
  },
  changed: ({ restarted, failed }) => restarted > 0 || failed !== undefined,
  failed: ({ failed }) => failed !== undefined,
  inverse: ({ address }, { resetId }) =>
    resetId === undefined ? undefined : { command: "restart", args: { address, restore: resetId } },
});

/** `kill`: injects a failure, to exercise the supervisors. */
export const killCommand: MeshCommand = meshCommand({
  name: "kill",
  help: "Kill an agent, lead, coordinator or worker, and let its supervisor respond.",
  details:
    "A cluster's address kills its lead, and a sector's address its coordinator. Only the role ends, and another " +
    "takes it over. For a worker on another node, prefix the node's name: two/worker-1.",
  parameters: {
    target: {
      schema: text("an address, or a worker such as worker-1"),
      help: "an address, or a worker such as worker-1",
      place: "positional",
      complete: "worker",
    },
  },
  examples: ["kill sector-7/cluster-4/agent-12", "kill worker-1"],
  changes: true,
  destroys: true,
  touches: ({ target }, mesh) => {
    checkWorker(mesh, target);
    return target;
  },
  run: async ({ mesh }, { target }) => {
    checkWorker(mesh, target);
    await mesh.kill(target);
    return { killed: target };
  },
  render: ({ killed }, style) => `${killed} ${style.red("killed")}; its supervisor takes over`,
});

/** Throws UsageError for a worker that does not exist. */
function checkWorker(mesh: Mesh, target: string): void {
  if (!/^([^/]+\/)?worker-/.test(target)) return;
  const { workers, nodes } = mesh.status();
  const names = workersOf(workers, nodes).map(({ name }) => name);
  if (names.includes(target)) return;
  throw usageError(
    "kill",
    `target: expected one of ${names.join(", ")}, got ${JSON.stringify(target)}`,
    "target",
  );
}
