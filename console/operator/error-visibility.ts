/** Stack traces show the server's files and code: a caller needs the role `operate` to see them. */
import {
  describeError,
  type ErrorDetails,
  reviveError,
  withoutInternals,
} from "../../base/api/actor/error-details.ts";
import type { AgentFailedError } from "../../base/api/actor/errors.ts";
import { includes, type Role } from "./role.ts";

/** Awaits a command and removes from its JSON result, or its error, what this role may not see. */
export async function visibleTo(role: Role, running: Promise<unknown>): Promise<unknown> {
  if (includes(role, "operate")) return running;
  try {
    const data = await running;
    redact(data);
    return data;
  } catch (error) {
    const cause = agentCauseOf(error);
    if (cause !== undefined) (error as Error).cause = reviveError(withoutInternals(cause));
    throw error;
  }
}

/** What an agent threw, if that is why a command failed. */
export function agentCauseOf(error: unknown): ErrorDetails | undefined {
  const { code, cause } = (error ?? {}) as Partial<AgentFailedError>;
  return code === "MESH_AGENT_FAILED" && cause !== undefined ? describeError(cause) : undefined;
}

/** Removes stack traces in place from every incident in the data. */
function redact(data: unknown): void {
  if (typeof data !== "object" || data === null) return;
  const record = data as { decision?: unknown; exception?: ErrorDetails };
  if (typeof record.decision === "string" && typeof record.exception?.message === "string")
    record.exception = withoutInternals(record.exception);
  for (const member of Object.values(data)) redact(member);
}
