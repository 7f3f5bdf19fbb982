/** `doctor`: checks whether this machine can run a mesh. No running mesh is needed. */

import { PRIORITY_ADVICE } from "../../../base/coordination/planning/contention.ts";
import { defined } from "../../../base/coordination/primitives/values.ts";
import { readStore } from "../../../base/platform/databases/store-plan.ts";
import { isSupportedNode, MIN_NODE } from "../../../base/platform/node-version.ts";
import { type FrontEndCommand, frontEndCommand } from "../../command/command.ts";
import { dataFolder, type FrontEnd } from "../../command/front-end.ts";
import { countOption, directoryOption, textOption } from "../../command/parameters.ts";
import { type CheckLine, checkLine, renderLines } from "../../terminal/check-line.ts";
import { EXIT } from "../../terminal/exit.ts";
import { formatBytes, formatCount, formatNumber } from "../../terminal/format.ts";
import type { Style } from "../../terminal/style.ts";
import { readConfig } from "./config.ts";
import { DEFAULT_PORT, inspectMachine, type Machine } from "./machine.ts";
import { JOIN_STORE, nodeOptions } from "./mesh-options.ts";

/** Grade of a check: `warn` costs speed or convenience, `fail` breaks a guarantee. */
export type MachineGrade = "ok" | "warn" | "fail";

/** What `doctor --json` prints. */
export interface Diagnosis {
  /** The worst of its lines. */
  readonly verdict: MachineGrade;
  readonly checks: readonly CheckLine<MachineGrade>[];
}

const GIB = 1024 ** 3;
/** The mesh size that the memory advice assumes. */
const DEFAULT_AGENTS = 30_000;
/** Below this, a mesh of 30,000 agents needs reduced settings, bytes. */
const TIGHT_MEMORY = 2 * GIB;
/** Below this, no useful mesh fits, bytes. */
const MIN_MEMORY = GIB / 4;
/** From this share of the cores on, other processes delay a cascade. */
const BUSY_SHARE = 0.6;
const FEW_FILES = 1_024;
const MIN_FILES = 256;
const LITTLE_DISK = 2 * GIB;
const MIN_DISK = GIB / 8;
/** Coarsest acceptable clock step, ms. Arrivals are planned to the millisecond. */
const COARSE_CLOCK_MS = 0.1;

/** `doctor [--port N] [--data DIR]`. */
export const doctorCommand: FrontEndCommand = frontEndCommand({
  name: "doctor",
  help: "Check this machine: cores, memory, Node, limits, clock, native modules, data directory, port, socket.",
  details:
    "Needs no running mesh. Each check is ok, warn or fail, with a fix for any problem. A port in use is only a " +
    "warning, since this data directory's mesh may hold it. With a store or a NATS server, it also checks " +
    "that they keep what they acknowledge. Exit code 1 if a check fails.",
  parameters: {
    port: countOption(1, 65_535, `port that should be free (default: ${DEFAULT_PORT})`),
    data: directoryOption("data directory (default: MESH_DATA, or .mesh-30k here)"),
    store: textOption("url", "a URL", "PostgreSQL database to check (default: MESH_STORE)"),
    join: textOption(
      "url",
      "a URL",
      "NATS server to check, with the login of the MESH_JOIN_* variables (default: MESH_JOIN)",
    ),
    natsMonitor: textOption("url", "a URL", "its monitoring port, which shows how JetStream syncs"),
  },
  examples: ["doctor", "doctor --json", "doctor --data /srv/mesh --port 8080"],
  inRepl: true,
  run: async (
    frontEnd,
    { port = DEFAULT_PORT, data, store, join, natsMonitor },
  ): Promise<Diagnosis> =>
    diagnose(
      await inspectMachine(frontEnd, dataFolder(frontEnd, data ?? frontEnd.data), port),
      await servers(frontEnd, store, join, natsMonitor),
    ),
  render: renderDiagnosis,
  exitCode: ({ verdict }) => (verdict === "fail" ? EXIT.failure : EXIT.ok),
});

/** Grades the facts about a machine. */
export function diagnose(machine: Machine, ofServers: Diagnosis["checks"] = []): Diagnosis {
  const runtime = [
    cores,
    otherProcesses,
    memory,
    addresses,
    memoryLimit,
    node,
    files,
    clock,
    sharing,
    codec,
  ];
  const place = [folder, disk, port, socket];
  const checks = [...[...runtime, ...place].flatMap((grade) => grade(machine) ?? []), ...ofServers];
  const worst = (["fail", "warn"] as const).find((grade) =>
    checks.some((check) => check.grade === grade),
  );
  return { verdict: worst ?? "ok", checks };
}

type Check = CheckLine<MachineGrade>;

async function servers(
  { env, cwd }: FrontEnd,
  url = env.MESH_STORE,
  join = env.MESH_JOIN,
  monitor?: string,
): Promise<Check[]> {
  if (!url && !join) return [];
  const { checkNats, checkPostgres } = await import("./server-checks.ts");
  const { settings } = readConfig({ flags: join ? { join } : {}, env, cwd, file: undefined });
  const plan = url
    ? readStore({ url, ...defined({ passwordFile: settings.storePasswordFile }) }, env)
    : undefined;
  return [
    ...(plan ? [await checkPostgres(plan)] : []),
    ...(join && join !== JOIN_STORE
      ? [await checkNats(nodeOptions(settings, join), plan !== undefined, monitor)]
      : []),
  ];
}

function cores({ cores: count }: Machine): Check {
  const fix = "agents and the runtime share one core: use at least two";
  const found = count < 1 ? `a quota of ${count.toFixed(2)} cores` : formatCount(count, "core");
  return checkLine("cores", count >= 2 ? "ok" : "warn", found, fix);
}

/** Absent while the cores have time left. */
function otherProcesses({ busyShare }: Machine): Check | undefined {
  if (busyShare < BUSY_SHARE) return undefined;
  const found = `they use ${Math.round(100 * busyShare)}% of the cores now, which can make agents miss T`;
  return checkLine("other processes", "warn", found, PRIORITY_ADVICE);
}

function memory({ memoryBytes, freeBytes }: Machine): Check {
  const grade = memoryBytes < MIN_MEMORY ? "fail" : memoryBytes < TIGHT_MEMORY ? "warn" : "ok";
  const found = `${formatBytes(memoryBytes)}, of which ${formatBytes(freeBytes)} are free now`;
  const fix = `${formatNumber(DEFAULT_AGENTS)} agents need 2 GiB: start with fewer --sectors, or less --custody`;
  return checkLine("memory", grade, found, fix);
}

/** Absent on a 64-bit Node. */
function addresses({ is32Bit }: Machine): Check | undefined {
  if (!is32Bit) return undefined;
  const found =
    "a 32-bit Node has about 2 GiB, so a mesh gets a smaller overflow and at most 4 workers by default";
  return checkLine("addresses", "warn", found, "install a 64-bit system and Node");
}

/** Absent unless the controller is known to be off. */
function memoryLimit({ canLimitMemory }: Machine): Check | undefined {
  if (canLimitMemory !== false) return undefined;
  const found = "the memory cgroup is off, so MemoryMax and a container's limit have no effect";
  const fix =
    "add cgroup_enable=memory to the kernel's command line (on a Pi: /boot/firmware/cmdline.txt), and reboot";
  return checkLine("memory limit", "warn", found, fix);
}

function node({ node: version }: Machine): Check {
  const grade = isSupportedNode(version) ? "ok" : "fail";
  return checkLine("node", grade, version, `install Node ${MIN_NODE} or later`);
}

function files({ openFiles }: Machine): Check {
  const grade = openFiles < MIN_FILES ? "fail" : openFiles < FEW_FILES ? "warn" : "ok";
  const found = Number.isFinite(openFiles) ? formatNumber(openFiles) : "unlimited";
  return checkLine("open files", grade, found, "raise it before starting: ulimit -n 4096");
}

function clock({ clockStepMs }: Machine): Check {
  const grade = clockStepMs <= COARSE_CLOCK_MS ? "ok" : "warn";
  const found = Number.isFinite(clockStepMs)
    ? `steps of ${(clockStepMs * 1_000).toFixed(2)} µs`
    : "does not advance";
  const fix = "arrival times are only as precise as the clock: use another clock source";
  return checkLine("clock", grade, found, fix);
}

function sharing({ sharedMemory, waitAsync }: Machine): Check {
  const missing = [
    ...(sharedMemory ? [] : ["SharedArrayBuffer"]),
    ...(waitAsync ? [] : ["Atomics.waitAsync"]),
  ];
  if (missing.length === 0)
    return checkLine("threads", "ok", "shared memory and Atomics.waitAsync");
  const fix = `run Node ${MIN_NODE} or later without flags that disable them`;
  return checkLine("threads", "fail", `without ${missing.join(" and ")}`, fix);
}

function codec({ nativeCodec }: Machine): Check {
  if (nativeCodec) return checkLine("codec", "ok", "msgpackr with its native part");
  const fix = "strings are decoded more slowly: npm rebuild msgpackr-extract";
  return checkLine("codec", "warn", "msgpackr without its native part", fix);
}

function folder({ data }: Machine): Check {
  const { path, exists, trouble } = data;
  const found = trouble ?? `${path} ${exists ? "is writable" : "can be created"}`;
  const fix = "choose a writable directory: --data DIR or MESH_DATA";
  return checkLine("data folder", trouble === undefined ? "ok" : "fail", found, fix);
}

function disk({ data: { freeBytes } }: Machine): Check {
  if (freeBytes === undefined)
    return checkLine("disk", "warn", "free space unknown", "check it with: df");
  const grade = freeBytes < MIN_DISK ? "fail" : freeBytes < LITTLE_DISK ? "warn" : "ok";
  const fix = "free some space, or choose a directory on another disk: --data DIR";
  return checkLine("disk", grade, `${formatBytes(freeBytes)} free for the data directory`, fix);
}

function port({ port: { number, trouble } }: Machine): Check {
  if (trouble === undefined) return checkLine("port", "ok", `${number} is free`);
  const fix = "a running mesh may be using it (check with status); otherwise choose another port";
  return checkLine("port", "warn", `${number} is in use: ${trouble}`, fix);
}

function socket({ socket: found }: Machine): Check {
  if ("path" in found)
    return checkLine("socket", "ok", `${found.path} (${Buffer.byteLength(found.path)} bytes)`);
  const fix = "choose a directory with a shorter path: --data DIR";
  return checkLine("socket", "fail", found.trouble, fix);
}

function renderDiagnosis({ verdict, checks }: Diagnosis, style: Style): string {
  const message = {
    ok: "This machine can run a mesh.",
    warn: "This machine can run a mesh; the warnings affect speed or convenience.",
    fail: "This machine cannot run a mesh yet: fix the failed checks.",
  }[verdict];
  return `${renderLines(checks, style)}\n${style.bold(message)}`;
}
