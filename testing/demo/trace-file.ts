// One trace file in memory: CSV in, plain or gzipped, and typed arrays out. The format is described in
// examples/traces/README.md. All series of a file share four arrays.
import { readFile, stat } from "node:fs/promises";
import { promisify } from "node:util";
import { gunzip } from "node:zlib";
import {
  IMPEDANCE_CLASSES,
  type ImpedanceClass,
} from "../../base/coordination/topology/impedance-class.ts";
import { plainRows } from "./plain-trace-rows.ts";
import { csvRows, type RowVisitor, TraceFileError } from "./trace-csv.ts";

/** Maximum file size, compressed or not, so that traces load in about a second. */
export const MAX_FILE_BYTES: number = 64 * 1024 * 1024;

/** Maximum separate runs of one agent's rows. Each run is a series; more runs suggest an unsorted file. */
export const MAX_RUNS = 8;

/** Larger than zlib's default, so that a file decompresses in a few callbacks instead of hundreds. */
const CHUNK_BYTES = 1024 * 1024;
const CLASSES = IMPEDANCE_CLASSES.map(({ name }) => name);

/**
 * The samples of one stream. Each array has one value per sample, or is empty if it was never measured. The order of
 * samples is kept, but not the time between them.
 */
export interface Series {
  readonly name: string;
  /** The class given in the file. The trace mix may override it. */
  readonly impedanceClass: ImpedanceClass;
  readonly rttMs: Float32Array;
  /** Processing time plus any other waiting, excluding the round trip. */
  readonly processingMs: Float32Array;
  readonly weight: Float32Array;
  readonly queue: Float32Array;
}

/** Reads one CSV file, plain or gzipped; throws {@link TraceFileError}, or the file system's own error. */
export async function readTraceFile(file: string): Promise<readonly Series[]> {
  const { size } = await stat(file);
  if (size > MAX_FILE_BYTES) throw tooLong(file, `${size} bytes`);
  const bytes = await readFile(file);
  // By content, not by name: browsers unpack a download and keep its `.gz`.
  const isGzip = bytes[0] === 0x1f && bytes[1] === 0x8b;
  return parseTrace(file, isGzip ? await unpacked(file, bytes) : bytes);
}

async function unpacked(file: string, packed: Uint8Array): Promise<Uint8Array> {
  try {
    return await promisify(gunzip)(packed, {
      maxOutputLength: MAX_FILE_BYTES,
      chunkSize: CHUNK_BYTES,
    });
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    if ("code" in error && error.code === "ERR_BUFFER_TOO_LARGE") {
      throw tooLong(file, "more when unpacked");
    }
    throw new TraceFileError(file, undefined, "content", error.message, "gzip data");
  }
}

function tooLong(file: string, got: string): TraceFileError {
  return new TraceFileError(file, undefined, "size", got, `at most ${MAX_FILE_BYTES} bytes`);
}

/** The empty array for a quantity that was never measured. */
export const NOTHING: Float32Array = new Float32Array(0);

const LETTERS = "ABCDEF";
/** Bits that record which arrays of a stream have a value. */
const RTT = 1;
const PROCESSING = 2;
const WEIGHT = 4;
const QUEUE = 8;

/** The stream whose rows are being read. */
interface OpenStream {
  readonly agent: string;
  readonly name: string;
  readonly classIndex: number;
  readonly firstRow: number;
  measured: number;
}

/** The series of one decompressed file, in file order. `file` is only used in errors. */
export function parseTrace(file: string, bytes: Uint8Array): readonly Series[] {
  const rows = plainRows(file, bytes) ?? csvRows(file, bytes);
  const roundTrips = new Float32Array(rows.capacity);
  const processings = new Float32Array(rows.capacity);
  const weights = new Float32Array(rows.capacity);
  const queues = new Float32Array(rows.capacity);
  /** By agent: the number of runs of its rows so far. */
  const runs = new Map<string, number>();
  const series: Series[] = [];
  let open: OpenStream | undefined;
  let rowCount = 0;

  const add: RowVisitor = (agent, className, rttMs, procMs, weight, queue, otherMs) => {
    const stream = streamOf(agent, className);
    const hasRtt = !Number.isNaN(rttMs);
    const hasProcessing = !Number.isNaN(procMs) || !Number.isNaN(otherMs);
    if (!hasRtt && !hasProcessing) {
      throw rows.fault("row", "none of them", "a value for rtt_ms, proc_ms or other_ms");
    }
    if (hasRtt) stream.measured |= RTT;
    if (hasProcessing) stream.measured |= PROCESSING;
    if (!Number.isNaN(weight)) stream.measured |= WEIGHT;
    if (!Number.isNaN(queue)) stream.measured |= QUEUE;
    const row = rowCount++;
    roundTrips[row] = rttMs || 0;
    processings[row] = (procMs || 0) + (otherMs || 0);
    weights[row] = weight || 0;
    queues[row] = queue || 0;
  };

  function streamOf(agent: string, classText: string): OpenStream {
    const classIndex = classIndexOf(classText);
    if (classIndex < 0) {
      throw rows.fault("class", JSON.stringify(classText), "one letter, A to F");
    }
    if (open?.agent !== agent) {
      close();
      const name = nameOfRun(agent);
      open = { agent, name, classIndex, firstRow: rowCount, measured: 0 };
    }
    if (classIndex === open.classIndex) return open;
    const expected = `${LETTERS[open.classIndex]}, as in the row before`;
    throw rows.fault("class", JSON.stringify(classText), expected);
  }

  function nameOfRun(agent: string): string {
    if (agent === "") throw rows.fault("agent", '""', "the name of a stream");
    const run = (runs.get(agent) ?? 0) + 1;
    if (run > MAX_RUNS) {
      const expected = `rows sorted by agent, each in at most ${MAX_RUNS} runs`;
      throw rows.fault("agent", JSON.stringify(agent), expected);
    }
    runs.set(agent, run);
    // A substring would keep the text of the whole file in memory for as long as the series lives.
    return structuredClone(run === 1 ? agent : `${agent}#${run}`);
  }

  function close(): void {
    const stream = open;
    if (stream === undefined) return;
    const part = (column: Float32Array, bit: number): Float32Array =>
      stream.measured & bit ? column.subarray(stream.firstRow, rowCount) : NOTHING;
    series.push({
      name: stream.name,
      impedanceClass: CLASSES[stream.classIndex],
      rttMs: part(roundTrips, RTT),
      processingMs: part(processings, PROCESSING),
      weight: part(weights, WEIGHT),
      queue: part(queues, QUEUE),
    });
  }

  rows.forEach(add);
  if (rowCount === 0) throw rows.fault("rows", "none", "at least one row after the header");
  close();
  return series;
}

const CLASS_INDEX: ReadonlyMap<string, number> = new Map(
  CLASSES.flatMap((name, index) => [
    [name, index],
    [LETTERS[index], index],
  ]),
);

/** The index of a class letter or full name such as `CLASS_E_LOCAL`, ignoring case; −1 for anything else. */
function classIndexOf(text: string): number {
  return CLASS_INDEX.get(text) ?? CLASS_INDEX.get(text.trim().toUpperCase()) ?? -1;
}
