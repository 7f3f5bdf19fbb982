import type { ControlSender } from "../../actors/messaging/control-sender.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";

/** What main needs to ask the workers about their agents. */
export interface InspectionParts {
  readonly thread: ThreadContext;
  readonly requests: ControlSender;
  readonly later: Scheduler;
}
