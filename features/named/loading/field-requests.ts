/** What workers and main send each other in the start's check for renames (`admin/field-check.ts`). */
import type { Declaration, DeclaredKind } from "../stores/declared-fields.ts";
import type { StoreRequest } from "../stores/store-rpc.ts";

/** What a worker has found. Main answers once the check has passed. */
export interface FieldReport {
  readonly type: "fields checked";
  readonly worker: number;
  /** The records that the worker has restored from a journal, of kinds that the code lacks. */
  readonly orphans: readonly Uint8Array[];
  readonly outcome:
    | { readonly declarations: readonly (readonly [kind: string, declaration: Declaration])[] }
    | { readonly rename: string }
    | { readonly storeError: string };
}

/** A worker's requests. */
export type FieldRequest =
  | { readonly type: "await field check" }
  | { readonly type: "read for field check"; readonly read: StoreRequest }
  | { readonly type: "declare fields"; readonly kind: string; readonly declaration: Declaration }
  | FieldReport;

/** The answer to `await field check`. */
export interface FieldCheckStart {
  /** What the store knew of each kind before this start. */
  readonly kinds: ReadonlyMap<string, DeclaredKind>;
  /** The check has passed, and the worker that asks is a successor. */
  readonly isOver: boolean;
}

const REQUESTS: readonly string[] = [
  "await field check",
  "read for field check",
  "declare fields",
  "fields checked",
] satisfies FieldRequest["type"][];

/** Whether a worker's request is part of the check. */
export function isFieldRequest(request: unknown): request is FieldRequest {
  return REQUESTS.includes(Object(request).type);
}
