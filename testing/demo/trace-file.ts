// One trace file in memory: CSV in, plain or gzipped, and typed arrays out. The format is described in
// examples/traces/README.md. All series of a file share four arrays.
import { readFile, stat } from "node:fs/promises";
import { promisify } from "node:util";
import { gunzip } from "node:zlib";
import {
  IMPEDANCE_CLASSES,
  type ImpedanceClass,
} from "../../coordination/topology/impedance-class.ts";
import { plainRows } from "./plain-trace-rows.ts";
import { type RowVisitor, TraceCsv, TraceFileError, type TraceRows } from "./trace-csv.ts";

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

/** The series of one decompressed file, in file order. `file` is only used in errors. */
export function parseTrace(file: string, bytes: Uint8Array): readonly Series[] {
  return new SeriesBuilder(plainRows(file, bytes) ?? new TraceCsv(file, bytes)).build();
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

class SeriesBuilder {
  readonly #rows: TraceRows;
  readonly #rttMs: Float32Array;
  readonly #processingMs: Float32Array;
  readonly #weight: Float32Array;
  readonly #queue: Float32Array;
  /** By agent: the number of runs of its rows so far. */
  readonly #runs: Map<string, number> = new Map();
  readonly #series: Series[] = [];
  #stream: OpenStream | undefined;
  #row = 0;

  constructor(rows: TraceRows) {
    this.#rows = rows;
    this.#rttMs = new Float32Array(rows.capacity);
    this.#processingMs = new Float32Array(rows.capacity);
    this.#weight = new Float32Array(rows.capacity);
    this.#queue = new Float32Array(rows.capacity);
  }

  build(): readonly Series[] {
    this.#rows.forEach(this.#add);
    if (this.#row === 0)
      throw this.#rows.fault("rows", "none", "at least one row after the header");
    this.#close();
    return this.#series;
  }

  readonly #add: RowVisitor = (agent, className, rttMs, procMs, weight, queue, otherMs) => {
    const stream = this.#streamOf(agent, className);
    const hasRtt = !Number.isNaN(rttMs);
    const hasProcessing = !Number.isNaN(procMs) || !Number.isNaN(otherMs);
    if (!hasRtt && !hasProcessing) {
      throw this.#rows.fault("row", "none of them", "a value for rtt_ms, proc_ms or other_ms");
    }
    if (hasRtt) stream.measured |= RTT;
    if (hasProcessing) stream.measured |= PROCESSING;
    if (!Number.isNaN(weight)) stream.measured |= WEIGHT;
    if (!Number.isNaN(queue)) stream.measured |= QUEUE;
    const row = this.#row++;
    this.#rttMs[row] = rttMs || 0;
    this.#processingMs[row] = (procMs || 0) + (otherMs || 0);
    this.#weight[row] = weight || 0;
    this.#queue[row] = queue || 0;
  };

  #streamOf(agent: string, classText: string): OpenStream {
    const classIndex = classIndexOf(classText);
    if (classIndex < 0) {
      throw this.#rows.fault("class", JSON.stringify(classText), "one letter, A to F");
    }
    if (this.#stream?.agent !== agent) {
      this.#close();
      const name = this.#nameOfRun(agent);
      this.#stream = { agent, name, classIndex, firstRow: this.#row, measured: 0 };
    }
    if (classIndex === this.#stream.classIndex) return this.#stream;
    const expected = `${LETTERS[this.#stream.classIndex]}, as in the row before`;
    throw this.#rows.fault("class", JSON.stringify(classText), expected);
  }

  #nameOfRun(agent: string): string {
    if (agent === "") throw this.#rows.fault("agent", '""', "the name of a stream");
    const run = (this.#runs.get(agent) ?? 0) + 1;
    if (run > MAX_RUNS) {
      const expected = `rows sorted by agent, each in at most ${MAX_RUNS} runs`;
      throw this.#rows.fault("agent", JSON.stringify(agent), expected);
    }
    this.#runs.set(agent, run);
    // A substring would keep the text of the whole file in memory for as long as the series lives.
    return structuredClone(run === 1 ? agent : `${agent}#${run}`);
  }

  #close(): void {
    const stream = this.#stream;
    if (stream === undefined) return;
    const part = (column: Float32Array, bit: number): Float32Array =>
      stream.measured & bit ? column.subarray(stream.firstRow, this.#row) : NOTHING;
    this.#series.push({
      name: stream.name,
      impedanceClass: CLASSES[stream.classIndex],
      rttMs: part(this.#rttMs, RTT),
      processingMs: part(this.#processingMs, PROCESSING),
      weight: part(this.#weight, WEIGHT),
      queue: part(this.#queue, QUEUE),
    });
  }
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
