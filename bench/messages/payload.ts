/**
 * A typical task message, 256 bytes as MessagePack. It is created for each send, as a program would, and carries a
 * number for verification.
 */
export interface TaskMessage {
  readonly number: number;
  readonly operation: string;
  readonly confidence: number;
  readonly arriveAtMs: number;
  readonly capabilities: readonly string[];
  readonly parameters: { readonly region: string; readonly limit: number; readonly text: string };
}
/** Numbers count from here, so that each takes the same five bytes. */
export const FIRST_TASK_NUMBER = 100_000;

export function taskMessage(number: number): TaskMessage {
  return {
    number,
    operation: "summarise",
    confidence: 0.875_5,
    arriveAtMs: 1_764_000_000_000.25,
    capabilities: ["summarise", "translate"],
    parameters: {
      region: "sector-7/cluster-4",
      limit: 12_000,
      text: "What was decided last week, by whom, and what is still open of it? No more than a page, ok?",
    },
  };
}

/** Throws when `message` is not the task message of this number, counted from 0. */
export function verifyTask(message: unknown, number: number): void {
  const found = (message as TaskMessage).number - FIRST_TASK_NUMBER;
  if (found !== number) throw new Error(`message ${number} expected, found ${found}`);
}
