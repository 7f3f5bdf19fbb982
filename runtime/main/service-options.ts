/** The options and events of the calls that operate a mesh. Those that send are in `actors/thread/call-options.ts`. */

import {
  checkType,
  knownOptions,
  type OptionTable,
  type TableOf,
  unknownName,
} from "../../base/api/actor/known-options.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { MeshEvents } from "../../base/api/mesh/mesh-events.ts";
import type { ConflictEvents, InboxEvents } from "../../base/api/services/conflict-api.ts";
import { nearest } from "../../base/coordination/nearest.ts";

/** The table for the argument at `Index` of a method. */
type TableAt<Method, Index extends number> = Method extends (...args: infer Args) => unknown
  ? TableOf<NonNullable<Args[Index]>>
  : never;

const AGENT_FILTER = {
  class: true,
  state: true,
  capability: "string",
  within: "string",
  children: "boolean",
  slow: "boolean",
  limit: "number",
} as const;

type MeshMethod =
  "agents" | "listAgents" | "browse" | "heal" | "freeze" | "reload" | "restart" | "stop";

const OF_MESH: Readonly<Record<MeshMethod, OptionTable>> = {
  agents: AGENT_FILTER satisfies TableAt<Mesh["agents"], 0>,
  listAgents: {
    ...AGENT_FILTER,
    worst: "boolean",
    remote: "boolean",
    restarts: "boolean",
  } satisfies TableAt<Mesh["listAgents"], 0>,
  browse: { table: true, row: true, path: true, from: true } satisfies TableAt<Mesh["browse"], 1>,
  heal: { dryRun: "boolean", onPlan: "function" } satisfies TableAt<Mesh["heal"], 1>,
  freeze: { file: true, timeoutMs: "number" } satisfies TableAt<Mesh["freeze"], 1>,
  reload: { windowMs: true } satisfies TableAt<Mesh["reload"], 1>,
  restart: { keepState: "boolean", restore: "string", skipChanged: "boolean" } satisfies TableAt<
    Mesh["restart"],
    1
  >,
  stop: { deadlineMs: "number" } satisfies TableAt<Mesh["stop"], 0>,
};

/** The options of a method of `Mesh` as a plain object. Throws InvalidOptionError for one that it does not have. */
export function serviceOptions<Options>(method: MeshMethod, given: Options): Options {
  return knownOptions(`mesh.${method}`, given, OF_MESH[method]);
}

/** Which argument of a method has its options, their table, and whether the method throws where others reject. */
type MethodOptions<Method> = {
  [Index in 0 | 1 | 2]: readonly [index: Index, table: TableAt<Method, Index>, isSync?: "sync"];
}[0 | 1 | 2];

type ServiceName =
  | "conflicts"
  | "quarantine"
  | "inbox"
  | "threats"
  | "scale"
  | "tasks"
  | "deadLetters"
  | "route"
  | "traces";

const DECISION = { by: "string", comment: "string" } as const;
const SCALE = { dryRun: "boolean", within: "string", onProgress: "function" } as const;
const GROW = { ...SCALE, stableBeats: true, timeoutMs: true } as const;
const LETTERS = { reason: true, target: "string", limit: "number" } as const;

const OF_SERVICES: {
  readonly [Name in ServiceName]: {
    readonly [Method in keyof Mesh[Name]]?: MethodOptions<Mesh[Name][Method]>;
  };
} = {
  conflicts: {
    list: [
      0,
      {
        agent: "string",
        type: true,
        priority: true,
        state: true,
        sinceMs: "number",
        untilMs: "number",
        own: "boolean",
        limit: "number",
      },
    ],
    resolve: [1, { method: true, value: "data", outcome: "string", by: "string" }],
  },
  quarantine: {
    release: [1, { to: true, by: "string" }],
    discard: [1, { by: "string", reason: "string" }],
  },
  inbox: {
    list: [0, { all: "boolean", here: "boolean" }],
    open: [0, { kind: true, text: true, about: "data", withinMs: true, itemId: "string" }],
    approve: [1, DECISION],
    deny: [1, DECISION],
    close: [1, DECISION],
    comment: [2, { by: "string" }],
  },
  threats: { lift: [1, { by: "string", reason: "string" }] },
  scale: { add: [1, GROW], admit: [0, GROW], remove: [1, { ...SCALE, drainMs: true }] },
  tasks: { reassign: [1, { timeoutMs: "number" }] },
  deadLetters: {
    list: [0, LETTERS, "sync"],
    replayAll: [0, { ...LETTERS, node: "string" }],
    discard: [0, { id: "number", reason: true, target: "string", node: "string", all: "boolean" }],
  },
  route: {
    avoid: [1, { capability: "string", reason: "string" }, "sync"],
    allow: [1, { capability: "string" }, "sync"],
  },
  traces: { operation: [1, { limit: "number", within: "string" }] },
};

const SERVICE_EVENTS: { readonly [Name in ServiceName]?: readonly string[] } = {
  conflicts: Object.keys({
    recorded: true,
    escalated: true,
    resolution: true,
    overdue: true,
  } satisfies Record<keyof ConflictEvents, true>),
  inbox: Object.keys({
    opened: true,
    decided: true,
    reminder: true,
    overdue: true,
  } satisfies Record<keyof InboxEvents, true>),
};

/** The service, with methods that refuse the options that they do not have. */
export function checked<Name extends ServiceName>(name: Name, service: Mesh[Name]): Mesh[Name] {
  const methods: Readonly<Record<string, readonly [number, unknown, "sync"?]>> = OF_SERVICES[name];
  return new Proxy(service, {
    get(target, key) {
      const member: unknown = Reflect.get(target, key);
      if (typeof member !== "function") return member;
      if (key === "on")
        return (event: string, listener: unknown) => {
          checkListener(`mesh.${name}.on`, event, listener, SERVICE_EVENTS[name] ?? []);
          return member.call(target, event, listener);
        };
      if (typeof key !== "string" || !Object.hasOwn(methods, key)) return member.bind(target);
      const [index, table, isSync] = methods[key];
      const call = (...args: unknown[]): unknown => {
        args[index] = knownOptions(`mesh.${name}.${key}`, args[index], table as OptionTable);
        return member.apply(target, args);
      };
      return isSync ? call : async (...args: unknown[]) => call(...args);
    },
  });
}

const EVENTS = Object.keys({
  incident: true,
  emit: true,
  deadLetter: true,
  workerLost: true,
  workerBack: true,
  progress: true,
  state: true,
  frozen: true,
  thawed: true,
  outage: true,
  circuit: true,
  restart: true,
  aborted: true,
  quorumMissed: true,
  operationEnded: true,
  mode: true,
  reload: true,
  threat: true,
  alert: true,
} satisfies Record<keyof MeshEvents, true>);

/** Throws InvalidOptionError for a listener of `mesh.on` that would never be called. */
export function checkEvent(event: string, listener: unknown): void {
  const isOfAgent = !EVENTS.includes(event) && nearest(String(event), EVENTS) === undefined;
  const advice = `the events of ctx.emit arrive as "emit", and the others are ${EVENTS.join(", ")}`;
  checkListener("mesh.on", event, listener, EVENTS, isOfAgent ? advice : undefined);
}

function checkListener(
  call: string,
  event: string,
  listener: unknown,
  events: readonly string[],
  advice?: string,
): void {
  if (!events.includes(event)) throw unknownName(call, "event", String(event), events, advice);
  checkType("listener", listener, "function");
}
