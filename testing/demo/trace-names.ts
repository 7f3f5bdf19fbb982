// Which files of a directory are traces. Separate from the parser, so that checking a setting does not load it.

/** The file names that count as traces, for error messages. */
export const TRACE_PATTERNS = "*.csv, *.tsv, *.csv.gz";

const ENDING = /\.[ct]sv(\.gz)?$/i;
/** Hidden files, such as the `._name.csv` of macOS, and the lock files of spreadsheets. */
const IGNORED = /^(\.|~\$)/;

/** A file name without its ending: `atlas` for `atlas.csv.gz`. */
export function traceName(file: string): string {
  return file.replace(ENDING, "");
}

/**
 * The trace files among the entries of a directory, sorted, because their order decides which agent
 * replays which series. `gunzip -k` leaves two copies of a trace: only the gzipped one is listed.
 */
export function traceFilesAmong(entries: readonly string[]): string[] {
  const all = new Set(entries);
  return entries
    .filter((name) => ENDING.test(name) && !IGNORED.test(name) && !all.has(`${name}.gz`))
    .sort();
}
