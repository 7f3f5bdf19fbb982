/** What services and containers have in common. */
import type { ProbedHealth } from "../../../actors/inspection/service-watch.ts";
import type { Enrolment } from "../../named/groups/kind-selections.ts";
import type { KindSupervisor } from "./kind-supervisor.ts";

/** The members of one kind: knows which exist, and passes what it finds about them to their supervisor. */
export interface MemberSource {
  readonly enrolment: Enrolment;
  readonly supervisor: KindSupervisor;
  /** Resolves when each member has a row, and those that answer promptly are up. */
  open(): Promise<void>;
  /** What listings add to a member's state. */
  remarksOn(
    name: string,
  ): Pick<ProbedHealth, "probeStatus" | "closesAtOnce" | "containerState" | "exitCode">;
  /** Whether a member is up, and its agent is online. */
  isInUse(name: string): boolean;
  /** After the stop: resolves when its records are up to date, or the store takes too long. */
  settled(): Promise<void>;
}
