/** The handles of `all` and `delegate`, and the requests that their calls become. Only main can carry those out. */
import { InvalidOptionError } from "../api/actor/errors.ts";
import { AnonymousHandle, displayAs } from "../api/named/handle-display.ts";
import type { KindOutline } from "../api/named/named-agents.ts";
import { streamNeedsReader } from "./stream-reader.ts";
import { anyActions } from "./stubs.ts";

const OPTIONS = {
  all: "at stored quorum quorumOf windowMs timeoutMs readyBy priority signal forecast".split(" "),
  delegate: "timeoutMs signal priority idempotent".split(" "),
};
const BOOLEANS: readonly string[] = ["stored", "forecast", "idempotent"];

/** A call of all agents of a kind, or of the best one. */
export interface GroupCall {
  readonly verb: "all" | "delegate";
  readonly kind: string;
  readonly action: string;
  readonly args: readonly unknown[];
  readonly options: { readonly signal?: AbortSignal };
  /** The calling agent. It is left out, because it cannot take a turn while it waits. */
  readonly caller?: string;
}

/** `mesh.delegate` on behalf of an agent. */
export interface TaskCall {
  readonly verb: "task";
  readonly task: unknown;
  readonly options: { readonly signal?: AbortSignal };
}

/** A handle with a method for each action. Throws InvalidOptionError for an unknown option. */
export function groupHandle(
  verb: GroupCall["verb"],
  { name: kind, actions, remote, timeoutMs }: KindOutline,
  options: object = {},
  send: (call: GroupCall) => Promise<unknown>,
): object {
  const known = OPTIONS[verb].join(", ");
  if (typeof options !== "object" || options === null)
    throw new InvalidOptionError("options", options, `an object with ${known}`);
  const given = Object.entries(options).filter(([, value]) => value !== undefined);
  for (const [field, value] of given) {
    if (!OPTIONS[verb].includes(field))
      throw new InvalidOptionError("options", field, `one of ${known}`);
    if (BOOLEANS.includes(field) && typeof value !== "boolean")
      throw new InvalidOptionError(field, value, "true or false");
  }
  const own = Object.fromEntries(given);
  // With a T, the time after it is limited by `windowMs`.
  if ((own.at ?? "now") === "now" && timeoutMs !== undefined) own.timeoutMs ??= timeoutMs;
  const method =
    (action: string) =>
    async (...args: unknown[]): Promise<unknown> => {
      if (remote !== true && actions[action].stream) throw streamNeedsReader(kind, action);
      return send({ verb, kind, action, args, options: own });
    };
  const methods = Object.fromEntries(Object.keys(actions).map((each) => [each, method(each)]));
  const handle = displayAs(
    Object.assign(new AnonymousHandle(), methods),
    () => `${kind}:*`,
    methods.toJSON && ((_, args) => methods.toJSON(...args)),
  );
  return remote === true ? anyActions(method, handle) : handle;
}
