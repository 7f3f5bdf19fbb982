import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import type { ImpedanceClass } from "../../base/coordination/topology/impedance-class.ts";
import { packageUrl } from "../../base/platform/package-files.ts";
import { drawPeople, drawServerless } from "./synthetic-traces.ts";
import { readTraceFile, type Series } from "./trace-file.ts";
import { TRACE_PATTERNS, traceFilesAmong, traceName } from "./trace-names.ts";

/** The series that one class replays. At most one of the two lists is empty. */
export interface ClassTraces {
  /** Series with round-trip times. One that also has processing times needs no separate work series. */
  readonly paths: readonly Series[];
  /** Series with processing times only, which can be combined with any path. */
  readonly works: readonly Series[];
}

/** A directory's traces by class. Classes without traces are absent. */
export type FolderTraces = ReadonlyMap<ImpedanceClass, ClassTraces>;

/** What every class of a mesh replays. */
export type TraceMix = Readonly<Record<ImpedanceClass, ClassTraces>>;

/** Maximum trace files per directory. */
export const MAX_FILES = 256;

/** Series with a higher median processing time are off the impedance scale (0–1000), and are left out. */
const MAX_MEDIAN_MS = 1_000;

interface Part {
  readonly classes: readonly ImpedanceClass[];
  readonly as: "path" | "work";
  /** Use only the streams whose names have this suffix. A file without such a stream has no special role. */
  readonly suffix?: string;
}

/** The roles of the known file names. Streams in any other file are assigned by their class field. */
const PARTS: ReadonlyMap<string, Part> = new Map<string, Part>([
  ["cell5g", { classes: ["CLASS_A_EDGE"], as: "path" }],
  ["faas", { classes: ["CLASS_B_SERVERLESS"], as: "work" }],
  ["atlas", { classes: ["CLASS_C_PERSISTENT", "CLASS_D_GPU"], as: "path" }],
  ["vm", { classes: ["CLASS_C_PERSISTENT"], as: "work" }],
  ["llm", { classes: ["CLASS_D_GPU"], as: "work", suffix: "-ttft" }],
  ["seattle", { classes: ["CLASS_E_LOCAL"], as: "path" }],
]);

/** Known files that are in no class: modelled service times, series of 18 samples, cold starts. */
const UNUSED: ReadonlySet<string> = new Set(["queue", "planetlab", "faas_cold"]);

/**
 * The traces for every class: from `directory` if it has any for the class, otherwise the shipped ones, otherwise
 * synthetic ones (for serverless functions and people).
 */
export async function loadTraceMix(directory?: string): Promise<TraceMix> {
  const chosen: FolderTraces = directory === undefined ? new Map() : await loadTraces(directory);
  // Skip the shipped traces if the directory covers all their classes.
  const isComplete = SHIPPED_CLASSES.every((impedanceClass) => chosen.has(impedanceClass));
  const shipped: FolderTraces = isComplete ? new Map() : await loadTraces(shippedDirectory());
  const pick = (impedanceClass: ImpedanceClass): ClassTraces => {
    const traces = chosen.get(impedanceClass) ?? shipped.get(impedanceClass);
    if (traces !== undefined) return traces;
    throw new Error(
      `the bundled traces have no stream for ${impedanceClass}: install the package again`,
    );
  };
  return {
    CLASS_A_EDGE: pick("CLASS_A_EDGE"),
    CLASS_B_SERVERLESS: chosen.get("CLASS_B_SERVERLESS") ?? work(drawServerless()),
    CLASS_C_PERSISTENT: pick("CLASS_C_PERSISTENT"),
    CLASS_D_GPU: pick("CLASS_D_GPU"),
    CLASS_E_LOCAL: pick("CLASS_E_LOCAL"),
    CLASS_F_HUMAN: chosen.get("CLASS_F_HUMAN") ?? { paths: [], works: drawPeople() },
  };
}

const SHIPPED_CLASSES: readonly ImpedanceClass[] = [
  "CLASS_A_EDGE",
  "CLASS_C_PERSISTENT",
  "CLASS_D_GPU",
  "CLASS_E_LOCAL",
];

/** Reads every trace in a directory that belongs to a class. Errors name the file, line and field. */
export async function loadTraces(directory: string): Promise<FolderTraces> {
  const names = await traceFiles(directory);
  // Unpacking runs on other threads, so one file unpacks while another is scanned here.
  const files = await Promise.all(names.map((name) => readTraceFile(join(directory, name))));
  const traces = new Map<ImpedanceClass, { paths: Series[]; works: Series[] }>();
  for (const [index, file] of files.entries()) {
    const part = partOf(names[index], file);
    for (const series of file) {
      if (!series.name.endsWith(part?.suffix ?? "")) continue;
      if (part?.as === "work" && isTooSlow(series)) continue;
      for (const name of part?.classes ?? [series.impedanceClass]) {
        const { paths, works } = getOrCreate(traces, name, () => ({ paths: [], works: [] }));
        (series.rttMs.length > 0 ? paths : works).push(series);
      }
    }
  }
  return traces;
}

function partOf(fileName: string, file: readonly Series[]): Part | undefined {
  const part = PARTS.get(traceName(fileName));
  return file.some(({ name }) => name.endsWith(part?.suffix ?? "")) ? part : undefined;
}

/** The directory of the shipped traces, `examples/traces`. */
export function shippedDirectory(): string {
  return fileURLToPath(packageUrl("examples/traces/"));
}

async function traceFiles(directory: string): Promise<readonly string[]> {
  const entries = await readdir(directory).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "ENOENT" && error.code !== "ENOTDIR") throw error;
    throw new InvalidOptionError("traces", directory, "a directory that exists");
  });
  const files = traceFilesAmong(entries);
  const names = files.filter((name) => !UNUSED.has(traceName(name)));
  if (names.length === 0 && files.length > 0) {
    const reserved = `the names ${[...UNUSED].join(", ")} are reserved and not replayed`;
    const expected = `a directory with a trace to replay (${reserved}: rename ${files.join(", ")})`;
    throw new InvalidOptionError("traces", directory, expected);
  }
  if (names.length === 0 || names.length > MAX_FILES) {
    const expected = `a directory of 1 to ${MAX_FILES} traces (${TRACE_PATTERNS})`;
    throw new InvalidOptionError("traces", directory, `${expected}, not ${names.length}`);
  }
  return names;
}

function work(series: readonly Series[]): ClassTraces {
  return { paths: [], works: series.filter((one) => !isTooSlow(one)) };
}

function isTooSlow(series: Series): boolean {
  const sorted = series.processingMs.toSorted();
  return sorted[sorted.length >> 1] > MAX_MEDIAN_MS;
}
