import { MeshError } from "../../api/actor/errors.ts";

/** The file's pages or indexes contradict each other, although SQLite has not noticed. */
export class StructureError extends Error {}

/** What SQLite and its drivers say of a damaged file. Our statements violate no constraint of an intact one. */
export const DAMAGE: RegExp =
  /malformed|not a database|unsupported file format|no such (table|column|index)|constraint failed|too large to be represented/;

/** SQLITE_IOERR_SHORT_READ: a page lies beyond the end of the file. */
const SHORT_READ = 522;

/** Whether an error means that the file's structure is damaged, so that a retry cannot help. */
export function isStructural(error: unknown): error is Error {
  if (error instanceof MeshError) return false;
  const { errcode, rawCode } = Object(error);
  if ((errcode ?? rawCode) === SHORT_READ) return true;
  return error instanceof StructureError || (error instanceof Error && DAMAGE.test(error.message));
}
