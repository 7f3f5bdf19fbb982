/**
 * The store counts its commits in the header's `application_id`. That can be read without SQLite, so a refused start
 * leaves the file and its log as they are.
 */
import { missingCommits } from "../../../actors/thread/store-progress.ts";
import { HeaderAt, SqlitePages } from "../../../base/platform/databases/sqlite-pages.ts";

/** How far a store's files have come. */
export interface StoreCommits {
  /** The count up to which no commit is missing. */
  readonly commits: number;
  /** Says which writes are missing; undefined if none is. */
  readonly loss: string | undefined;
  /** The log has later commits, but some between the file and the log are missing. */
  readonly isOlderThanLog?: true;
}

/** Compares a closed store with the count that the journal expects of it. Throws if a file cannot be opened. */
export function readCommits(path: string, expected: number): StoreCommits {
  using pages = new SqlitePages(path);
  const countIn = (header: Buffer): number => header.readInt32BE(HeaderAt.APPLICATION_ID);
  const { inFile, firstInLog } = pages.earlierHeaders();
  if (firstInLog !== undefined && missingCommits(countIn(inFile), countIn(firstInLog)) > 1)
    return {
      commits: countIn(inFile),
      loss: "it is older than its write-ahead log",
      isOlderThanLog: true,
    };
  if (pages.count === 0 && expected !== 0) return { commits: 0, loss: "it is missing or empty" };
  if (expected !== 0 && pages.page(1).indexOf("SQLite format 3") !== 0)
    return { commits: 0, loss: "file is not a database" };
  const commits = countIn(pages.page(1));
  // A checkpoint writes the header first, so after a crash in one, the file may be shorter than its header says.
  const mayBeInCheckpoint =
    firstInLog !== undefined && missingCommits(countIn(inFile), countIn(firstInLog)) === 0;
  if (missingCommits(commits, expected) === 0)
    return {
      commits,
      loss:
        expected !== 0 && !mayBeInCheckpoint && pages.lacksEnd()
          ? "it has lost its end"
          : undefined,
    };
  const loss =
    `it ends at commit ${commits >>> 0}, and the journal has seen commit ${expected >>> 0}, so it or its ` +
    "write-ahead log is damaged, missing or an older copy";
  return { commits, loss };
}
