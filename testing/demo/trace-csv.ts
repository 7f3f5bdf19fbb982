// The CSV dialect of a trace file: encoding, separator, header and number notation, as spreadsheets
// and scripts write them. What the values mean is in trace-file.ts.
import { isUtf8 } from "node:buffer";
import { createRequire } from "node:module";
import { MeshError } from "../../base/api/actor/errors.ts";

/** A malformed trace file. The message gives the location, the value and what was expected. */
export class TraceFileError extends MeshError {
  readonly file: string;
  /** Counted from 1, as an editor does; undefined when the file as a whole is at fault. */
  readonly line: number | undefined;
  readonly field: string;

  constructor(
    file: string,
    line: number | undefined,
    field: string,
    value: string,
    expected: string,
  ) {
    const place = line === undefined ? file : `${file}:${line}`;
    const shown = value.length > 60 ? `${value.slice(0, 57)}…` : value;
    super("MESH_TRACE_FILE", `${place}: ${field}: expected ${expected}, got ${shown}`);
    this.file = file;
    this.line = line;
    this.field = field;
  }
}

/** Maximum lines per file, excluding the first. */
export const MAX_ROWS = 2_000_000;
/** Largest value of a field, ms for times: eleven days, which a timer can still wait for. */
const MAX_VALUE = 1e9;

const COLUMNS = [
  "agent",
  "class",
  "t_s",
  "rtt_ms",
  "proc_ms",
  "weight",
  "queue",
  "other_ms",
] as const;
const TIMES: readonly Column[] = ["rtt_ms", "proc_ms", "other_ms"];
const MEASURES: readonly Column[] = [...TIMES, "weight", "queue"];

type Column = (typeof COLUMNS)[number];

/** The standard header line. */
export const HEADER: string = COLUMNS.join(",");
const SEPARATORS = [",", ";", "\t", "|"];
/** The header may follow a title or comments, within this many lines and characters. */
const HEADER_LINES = 50;
const HEADER_CHARACTERS = 65_536;

/** What R, pandas, databases and spreadsheets write for a missing value. */
const MISSING = /^(na|#?n\/a|nan|null|none|-)$/i;
const PLAIN_NUMBER = /^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i;
/** `1,234` and `1.234` are a fraction in some locales and thousands in others. */
const AMBIGUOUS_NUMBER = /^[1-9]\d{0,2}[.,]\d{3}$/;
const GROUPED_NUMBER = {
  ".": /^[1-9]\d{0,2}([,'’\s]\d{3})+(\.\d*)?$/,
  ",": /^[1-9]\d{0,2}([.'’\s]\d{3})+(,\d*)?$/,
};

type DecimalMark = "." | ",";

/** The part of Papa Parse that is used here. */
interface Papa {
  parse(
    text: string,
    config: {
      delimiter: string;
      newline?: string;
      step?: (row: { data: string[]; errors: unknown[] }) => void;
    },
  ): { data: string[][] };
}

const require = createRequire(import.meta.url);

/** Loaded on first use: a start with the shipped traces does not need it. */
function papa(): Papa {
  return require("papaparse") as Papa;
}

interface Header {
  readonly separator: string;
  readonly line: number;
  readonly names: readonly string[];
}

/** Receives one row. A number is NaN if it was not measured. */
export type RowVisitor = (
  agent: string,
  className: string,
  rttMs: number,
  procMs: number,
  weight: number,
  queue: number,
  otherMs: number,
) => void;

/** The data rows of one trace file. */
export interface TraceRows {
  /** Upper bound of the number of rows. */
  readonly capacity: number;
  /** Visits the rows in order, once; throws {@link TraceFileError} at a malformed one. */
  forEach(visit: RowVisitor): void;
  /** An error at the line being read. */
  fault(field: string, value: string, expected: string): TraceFileError;
}

/** Reads any accepted dialect. Throws {@link TraceFileError} when it cannot tell which. `file` is only used in errors. */
export function csvRows(file: string, bytes: Uint8Array): TraceRows {
  const content = decode(file, bytes).replaceAll(/\r+\n?/g, (ends) =>
    ends.endsWith("\n") ? "\n" : "\n".repeat(ends.length),
  );
  const capacity = countNewlines(content) - (content.endsWith("\n") ? 1 : 0);
  if (capacity > MAX_ROWS) {
    throw new TraceFileError(file, undefined, "rows", `${capacity}`, `at most ${MAX_ROWS}`);
  }
  const { separator, line: headerLine, names } = findHeader(file, content);
  let currentLine = headerLine;
  /** Index of each column in a row; −1 when the file does not have it. */
  const columns = mapColumns();
  // Without quotes no value of a comma-separated file can hold a comma, which saves a pass.
  const isPlain = separator === "," && !content.includes('"');
  /** Undefined when no number in the file settles it. */
  const decimalMark = isPlain ? "." : findDecimalMark();

  function forEach(visit: RowVisitor): void {
    forEachRecord((fields) => {
      const measure = (column: Column): number => measureIn(column, fields[columns[column]]);
      visit(
        // A no-break space from a pasted name would start a second stream that looks the same.
        fields[columns.agent].trim().replaceAll("\u00a0", " "),
        fields[columns.class],
        measure("rtt_ms"),
        measure("proc_ms"),
        measure("weight"),
        measure("queue"),
        measure("other_ms"),
      );
    });
  }

  function measureIn(column: Column, field: string | undefined): number {
    const value = numberIn(column, field);
    if (value === undefined) return Number.NaN;
    // Written so that NaN fails it too.
    if (value >= 0 && value <= MAX_VALUE) return value;
    throw fault(column, JSON.stringify(field), `a number from 0 to ${MAX_VALUE}, or nothing`);
  }

  /** Calls `visit` with the fields of each data row, in order. */
  function forEachRecord(visit: (fields: readonly string[]) => void): void {
    const body = content.slice(startOfLine(content, headerLine + 1));
    const hasQuotes = body.includes('"');
    let next = headerLine + 1;
    papa().parse(body, {
      delimiter: separator,
      newline: "\n",
      step: ({ data: fields, errors }) => {
        currentLine = next++;
        if (errors.length > 0) {
          const got = JSON.stringify(fields.at(-1)?.slice(0, 60));
          throw fault("row", got, 'a closing quote at the end of the field ("" inside it)');
        }
        if (hasQuotes) for (const field of fields) next += countNewlines(field);
        if (isFiller(fields)) return;
        if (fields.length !== names.length) checkLength(fields);
        visit(fields);
      },
    });
  }

  /** The number in a field: undefined when it is empty or absent, NaN when it is not a number. */
  function numberIn(column: Column, field: string | undefined): number | undefined {
    if (field === undefined || field === "") return undefined;
    if (decimalMark === "." && PLAIN_NUMBER.test(field)) return Number(field);
    const text = field.trim();
    if (text === "" || MISSING.test(text)) return undefined;
    if (decimalMark !== undefined) return parseNumber(text, decimalMark);
    // Semicolons suggest a locale in which the point separates thousands.
    const isDoubtful = text.includes(",") || separator === ";";
    if (!isDoubtful || !AMBIGUOUS_NUMBER.test(text)) return parseNumber(text, ".");
    const readings = `${text.replace(/[.,]/, "")} for thousands or ${text}0 for a fraction`;
    throw fault(column, JSON.stringify(text), `an unambiguous number (write ${readings})`);
  }

  function fault(field: string, value: string, expected: string): TraceFileError {
    return new TraceFileError(file, currentLine, field, value, expected);
  }

  function mapColumns(): Record<Column, number> {
    const twice = COLUMNS.find((name) => names.indexOf(name) !== names.lastIndexOf(name));
    if (twice !== undefined) throw fault("header", `${twice} twice`, "each column once");
    // An extra column is ignored only when it cannot be a misspelling of a missing one.
    const missing = MEASURES.filter((name) => !names.includes(name));
    const unknown = names.find((name) => name !== "" && !isColumn(name));
    if (unknown !== undefined && missing.length > 0) {
      const expected = `one of ${missing.join(", ")} (rename the unknown column, or remove it)`;
      throw fault("header", JSON.stringify(unknown), expected);
    }
    if (!TIMES.some((name) => names.includes(name))) {
      throw fault("header", "none of them", "a column rtt_ms, proc_ms or other_ms");
    }
    const places = COLUMNS.map((name) => [name, names.indexOf(name)]);
    return Object.fromEntries(places) as Record<Column, number>;
  }

  /** The mark of the numbers that can only be read one way; they must agree. */
  function findDecimalMark(): DecimalMark | undefined {
    let first: { mark: DecimalMark; text: string; line: number } | undefined;
    forEachRecord((fields) => {
      for (const column of MEASURES) {
        const text = fields[columns[column]]?.trim() ?? "";
        const isPoint = !Number.isNaN(parseNumber(text, "."));
        if (isPoint === !Number.isNaN(parseNumber(text, ","))) continue;
        const mark = isPoint ? "." : ",";
        first ??= { mark, text, line: currentLine };
        if (mark === first.mark) continue;
        const expected = `the decimal mark "${first.mark}", as in ${first.text} on line ${first.line}`;
        throw fault(column, JSON.stringify(text), expected);
      }
    });
    return first?.mark;
  }

  /** Blank rows, comments, and the header again where files were concatenated. */
  function isFiller(fields: readonly string[]): boolean {
    const isComplete = fields.length === names.length;
    // A class letter marks a data row, which is nearly every row.
    if (isComplete && fields[columns.class].length === 1) return false;
    if (fields.every((field) => field.trim() === "")) return true;
    if (isComplete) return fields.every((field, index) => columnName(field) === names[index]);
    return fields[0].startsWith("#");
  }

  /** A row may only omit unnamed columns: any other difference could shift values between columns. */
  function checkLength({ length }: readonly string[]): void {
    if (length < names.length && names.slice(length).every((name) => name === "")) return;
    const hint =
      length > names.length ? ` (quote a value that contains ${JSON.stringify(separator)})` : "";
    throw fault("row", `${length} fields${hint}`, `${names.length} fields`);
  }

  return { capacity, forEach, fault };
}

function findHeader(file: string, content: string): Header {
  const lines = content.slice(0, HEADER_CHARACTERS).split("\n", HEADER_LINES);
  let closest = { known: 0, index: 0 };
  for (const [index, line] of lines.entries()) {
    for (const separator of SEPARATORS) {
      const [fields = []] = papa().parse(line, { delimiter: separator }).data;
      const names = fields.map(columnName);
      if (names.includes("agent") && names.includes("class")) {
        return { separator, line: index + 1, names };
      }
      const known = names.filter(isColumn).length;
      if (known > closest.known) closest = { known, index };
    }
  }
  const expected = `${HEADER} in any order, with at least agent, class and one time in ms`;
  const got = JSON.stringify(lines[closest.index]);
  throw new TraceFileError(file, closest.index + 1, "header", got, expected);
}

/** UTF-8, UTF-16 with a byte order mark, or else Latin-1, which only affects the names of agents. */
function decode(file: string, bytes: Uint8Array): string {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const magic = buffer.toString("hex", 0, 4);
  if (magic === "504b0304" || magic === "d0cf11e0") {
    const got = "a workbook or an archive (save the sheet as CSV)";
    throw new TraceFileError(file, undefined, "content", got, "CSV text");
  }
  if (magic.startsWith("fffe")) return new TextDecoder("utf-16le").decode(buffer);
  if (magic.startsWith("feff")) return new TextDecoder("utf-16be").decode(buffer);
  return isUtf8(buffer) ? new TextDecoder().decode(buffer) : buffer.toString("latin1");
}

/** `RTT (ms)` and `rttMs` are both `rtt_ms`; a name that the format does not define is only trimmed. */
function columnName(field: string): string {
  const letters = field.toLowerCase().replaceAll(/[^\p{L}\p{N}]/gu, "");
  return COLUMNS.find((name) => name.replace("_", "") === letters) ?? field.trim();
}

function isColumn(name: string): boolean {
  return COLUMNS.includes(name as Column);
}

/** NaN unless `text` is a decimal number with this mark; `Number` alone would also take 0x10. */
function parseNumber(text: string, mark: DecimalMark): number {
  if (GROUPED_NUMBER[mark].test(text)) {
    return Number(text.replaceAll(/\D/g, (sign) => (sign === mark ? "." : "")));
  }
  if (mark === "," && text.includes(".")) return Number.NaN;
  const plain = text.replace(mark, ".");
  return PLAIN_NUMBER.test(plain) ? Number(plain) : Number.NaN;
}

function countNewlines(text: string): number {
  let count = 0;
  for (let at = text.indexOf("\n"); at >= 0; at = text.indexOf("\n", at + 1)) count++;
  return count;
}

function startOfLine(text: string, line: number): number {
  let at = 0;
  for (let passed = 1; passed < line; passed++) {
    at = text.indexOf("\n", at) + 1;
    if (at === 0) return text.length;
  }
  return at;
}
