/** Loads the optional A2A SDK on demand. No other file imports it. */
import { MeshError } from "../../api/actor/errors.ts";

export type {
  AgentCard,
  GetTaskRequest,
  ListTasksRequest,
  ListTasksResponse,
  Message,
  Part,
  SendMessageRequest,
  StreamResponse,
  Task,
} from "@a2a-js/sdk";
export type { A2ARequestHandler, ServerCallContext } from "@a2a-js/sdk/server";

/** The client part of the SDK. */
export type A2aClientSdk = typeof import("@a2a-js/sdk/client");

/** The server parts of the SDK: the current protocol version, version 0.3, and their errors. */
export interface A2aServerSdk {
  readonly core: typeof import("@a2a-js/sdk");
  readonly server: typeof import("@a2a-js/sdk/server");
  readonly legacy: typeof import("@a2a-js/sdk/compat/v0_3/server");
  readonly errors: typeof import("@a2a-js/sdk/errors");
}

/** The protocol's `TaskState` and `Role` values, copied because the SDK's enums exist only if it is installed. */
export const TASK_STATE = {
  working: 2,
  completed: 3,
  failed: 4,
  canceled: 5,
  inputRequired: 6,
  rejected: 7,
  authRequired: 8,
} as const;
export const ROLE = { user: 1, agent: 2 } as const;

/** Loads the client SDK. Rejects with MESH_NO_A2A if the package is not installed. */
export function loadA2aClient(): Promise<A2aClientSdk> {
  return import("@a2a-js/sdk/client").catch(missing);
}

/** Loads the server SDK. Rejects with MESH_NO_A2A if the package is not installed. */
export async function loadA2aServer(): Promise<A2aServerSdk> {
  const [core, server, legacy, errors] = await Promise.all([
    import("@a2a-js/sdk"),
    import("@a2a-js/sdk/server"),
    import("@a2a-js/sdk/compat/v0_3/server"),
    import("@a2a-js/sdk/errors"),
  ]).catch(missing);
  return { core, server, legacy, errors };
}

/** Throws MESH_NO_A2A if the package is not installed. */
export function requireA2a(): void {
  try {
    import.meta.resolve("@a2a-js/sdk/client");
  } catch (cause) {
    missing(cause);
  }
}

function missing(cause: unknown): never {
  const message = "a2a: the A2A package is not installed: npm install @a2a-js/sdk";
  throw new MeshError("MESH_NO_A2A", message, { cause });
}
