import type { OpenOperations } from "../orchestrator/open-operations.ts";
import type { OperationEntry } from "../orchestrator/operation-entry.ts";
import { type AgendaRecord, eventKeyOf, keyOf } from "./agenda-record.ts";

/** The entries of a record's operation on this node. */
export function entriesOf(open: OpenOperations, record: AgendaRecord): OperationEntry[] {
  const key = keyOf(record);
  return open
    .entriesOf(record.request.id)
    .filter(
      ({ isRecorded, asked: { request } }) => isRecorded && request && eventKeyOf(request) === key,
    );
}
