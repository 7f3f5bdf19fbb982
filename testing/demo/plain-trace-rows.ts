// A shortcut for trace files in exactly the form of the shipped ones. Every worker reads those at every
// default start, and a CSV library, which makes a string of each field, takes three times as long.
import { HEADER, MAX_ROWS, type RowVisitor, TraceFileError, type TraceRows } from "./trace-csv.ts";

/** A bare name, a class letter, a time, and five unsigned decimals below 10^9 that a double holds exactly. */
const PLAIN_ROW = /[\w.:/-]+(?: [\w.:/-]+){0,8},[A-F],[\d.]*(?:,(?:\d{1,9}(?:\.\d{1,6})?)?){5}\n/y;
const NEWLINE = 10;
const COMMA = 44;
const DOT = 46;
const ZERO = 48;

/** The rows of a file that has the standard header and only plain rows; undefined for any other file. */
export function plainRows(file: string, bytes: Uint8Array): TraceRows | undefined {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("latin1");
  if (!text.startsWith(`${HEADER}\n`)) return undefined;
  let rows = 0;
  for (PLAIN_ROW.lastIndex = HEADER.length + 1; PLAIN_ROW.lastIndex < text.length; rows++) {
    if (rows === MAX_ROWS || !PLAIN_ROW.test(text)) return undefined;
  }
  return scanRows(file, text, rows);
}

function scanRows(file: string, text: string, capacity: number): TraceRows {
  let offset = HEADER.length + 1;
  let line = 1;

  function forEach(visit: RowVisitor): void {
    let agent = "";
    while (offset < text.length) {
      line++;
      const end = text.indexOf(",", offset);
      if (end - offset !== agent.length || !text.startsWith(agent, offset))
        agent = text.slice(offset, end);
      offset = text.indexOf(",", end + 3) + 1;
      visit(agent, text[end + 1], next(), next(), next(), next(), next());
    }
  }

  /** Reads a number and the separator after it; NaN for an empty field. */
  function next(): number {
    const start = offset;
    let digits = 0;
    let scale = 0;
    let at = start;
    for (
      let code = text.charCodeAt(at);
      code !== COMMA && code !== NEWLINE;
      code = text.charCodeAt(++at)
    ) {
      if (code === DOT) scale = 1;
      else {
        digits = digits * 10 + code - ZERO;
        scale *= 10;
      }
    }
    offset = at + 1;
    return at === start ? Number.NaN : digits / (scale || 1);
  }

  return { capacity, forEach, fault: (...problem) => new TraceFileError(file, line, ...problem) };
}
