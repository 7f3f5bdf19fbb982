/**
 * Tells an error about the called agent from the same error about another agent, which the action has called. Both have
 * the same code, so these errors name their subject in the fields `agent` and `action`.
 */

import { MeshError } from "../../base/api/actor/errors.ts";
import { fieldlessErrorText } from "../../storage/migrations/fieldless-errors.ts";

/** The codes of errors that name their subject. */
export type SubjectCode = "MESH_NOT_FOUND" | "MESH_RUN_NOT_FOUND" | "MESH_FORBIDDEN";

/** An agent, as `kind:key`, and one of its actions or signals. MESH_NOT_FOUND has no `action`. */
export interface ErrorSubject {
  readonly agent: string;
  readonly action?: string | undefined;
}

/** An error that {@link isErrorAbout} recognizes, also on another thread or node. */
export function errorAbout(code: SubjectCode, subject: ErrorSubject, text: string): MeshError {
  return Object.assign(new MeshError(code, text), subject);
}

/** Whether a thrown value has this code and this subject. */
export function isErrorAbout(thrown: unknown, code: SubjectCode, subject: ErrorSubject): boolean {
  const error = Object(thrown);
  if (error.code !== code) return false;
  if (error.agent === undefined)
    return String(error.message).startsWith(fieldlessErrorText(code, subject));
  return error.agent === subject.agent && error.action === subject.action;
}
