/** No space, no quota, or the limit on file size is reached. */
const CODES: ReadonlySet<unknown> = new Set(["ENOSPC", "EDQUOT", "EFBIG"]);

/** True for a system error that goes away when space is freed. */
export function isDiskFull(error: unknown): boolean {
  return CODES.has((error as NodeJS.ErrnoException | undefined)?.code);
}
