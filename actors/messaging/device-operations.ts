import type {
  ListUnreachedRequest,
  LoadDevicesRequest,
  WithdrawFromDevicesRequest,
} from "../thread/control-requests.ts";
import type { OperationPart } from "./operation-part.ts";

/**
 * What a sector coordinator tells the joined agents of its thread. A device has its own clock, so it gets an operation
 * ahead of its agent's turn, and must hear of every later change.
 */
export interface DeviceOperations {
  /** Whether the row has a joined agent. */
  has(agent: number): boolean;
  /** The agent's turn is planned for `sendAtMs`. Does nothing unless the part holds and the agent is a joined one. */
  announce(part: OperationPart, agent: number, sendAtMs: number): void;
  /** Whether the device may have got the operation, and so may act although it is offline. */
  mayKnow(part: OperationPart, agent: number): boolean;
  /** Whether the part's previous node or process may have called the service, or before a crash the device. */
  mayHaveCalled(part: OperationPart, agent: number): boolean;
  /** The agent is skipped, perhaps after an announcement. */
  onSkipped(part: OperationPart, agent: number): void;
  /** T has moved. */
  onMoved(part: OperationPart): void;
  /** The part has closed. Its frame can still be read. */
  onClosed(part: OperationPart): void;
  /** These answer main's requests before an operation, and after its abort. */
  load(request: LoadDevicesRequest): object;
  listUnreached(request: ListUnreachedRequest): object;
  withdraw(request: WithdrawFromDevicesRequest): object;
}
