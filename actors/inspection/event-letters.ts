import type { EmittedEvent } from "../../base/api/mesh/mesh-events.ts";
import { MAX_STORED_BYTES, MAX_STORED_LETTERS, StoredLetters } from "./stored-letters.ts";

/** What the record of a letter with the reason `listener-failed` has encoded. */
export interface FailedEvent {
  readonly event: EmittedEvent;
  readonly error: string;
}

/** The dead letters of events. None is deleted: at their limit, further events stay in the backlog. */
export class EventLetters extends StoredLetters {
  constructor() {
    super(() => {}, Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY);
  }

  get isFull(): boolean {
    return this.count >= MAX_STORED_LETTERS || this.bytes >= MAX_STORED_BYTES;
  }
}
