/** Links of a `cause` chain that are followed. */
const MAX_CAUSES = 8;

/** What libraries call the error for an aborted signal when they do not pass its reason on. */
const ABORT_NAME = /AbortError$|^CancelError$|^CanceledError$/;

/**
 * Whether a handler threw `error` because its message's deadline had passed. `isAborted` says that the turn's
 * `ctx.signal` has fired: an AbortError from any other signal is an ordinary failure.
 */
export function isTimeoutError(error: unknown, isAborted: boolean): boolean {
  let link = error;
  for (let i = 0; i < MAX_CAUSES && typeof link === "object" && link !== null; i++) {
    const { code, name, cause } = link as { code?: unknown; name?: unknown; cause?: unknown };
    if (code === "MESH_DEADLINE") return true;
    const names = [name, link.constructor?.name];
    if (isAborted && names.some((each) => typeof each === "string" && ABORT_NAME.test(each)))
      return true;
    link = cause;
  }
  return false;
}
