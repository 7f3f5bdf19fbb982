/** Makes `kind:key` an address of `tell`, `ask`, `inspect`, `why`, `restart` and `kill`. */

import { coordinatorOfName, isName, rowIn } from "../../../actors/thread/addresses.ts";
import { checkKey } from "../../../actors/thread/names.ts";
import { describeError, summaryOf } from "../../../base/api/actor/error-details.ts";
import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import { type Answer, ready } from "../../../base/api/actor/result.ts";
import type { ActorAccess } from "../../../base/api/mesh/mesh-services.ts";
import type { AskGroups } from "../../../base/api/mesh/operation-api.ts";
import { agentOf, answerOf, type Call, isCall, resultOf } from "../../../base/api/named/call.ts";
import { keyOfName, kindOfName } from "../../../base/api/named/name.ts";
import { withName } from "../calls/calls.ts";
import { Verb } from "../calls/protocol.ts";
import { outlineIn, unknownAction } from "../calls/stubs.ts";
import { type NamedAdminParts, namedAdmin } from "./named-admin.ts";

/**
 * Wraps `parts.rows`, which addresses agents by registry row, so that it also accepts names (`kind:key`). A message to
 * a name is `"action"` or `["action", ...args]`. An agent of a remote kind (a device) also accepts any other value.
 */
export function withNames(parts: NamedAdminParts): ActorAccess {
  const { view, client, rows } = parts;

  const callOf = (name: string, message: unknown): Call => {
    const kind = outlineIn(client.kinds, kindOfName(name));
    checkKey(keyOfName(name));
    if (kind.remote === true)
      return isCall(message) ? [name, ...message] : [name, Verb.MESSAGE, message];
    const [action, ...args] = Array.isArray(message) ? message : [message];
    if (typeof action !== "string" || !Object.hasOwn(kind.actions, action))
      throw unknownAction(kind, action);
    if (kind.actions[action].stream)
      throw new InvalidOptionError(
        "action",
        action,
        "an action that is not a stream; read a stream with mesh.get",
      );
    return [name, action, ...args];
  };
  const targetOf = (name: string): number => coordinatorOfName(view.topology, name);

  const askOne: ActorAccess["ask"] = async (target, message, options) => {
    const call = callOf(target as string, message);
    const { timeoutMs } = client.kinds.find(({ name }) => name === kindOfName(agentOf(call))) ?? {};
    const answer = (await rows
      .ask(
        targetOf(agentOf(call)),
        call,
        timeoutMs === undefined ? options : { timeoutMs, ...options },
      )
      .catch((error) => Promise.reject(withName(error, agentOf(call))))) as Answer;
    return answerOf(answer, call);
  };
  const askSample: ActorAccess["ask"] = async (selection, message, options) => {
    const [name, ...rest] = callOf((selection as { select: string }).select, message);
    const call: Call = [kindOfName(name), ...rest];
    const sample = (await rows.ask(selection, call, options)) as AskGroups;
    const groups = sample.groups.map((group) => ({
      ...group,
      agents: group.agents.map((agent) => view.names?.nameOf(rowIn(view, agent)) ?? agent),
      outcome: unwrapped(group.outcome, call),
    }));
    return { ...sample, groups };
  };

  return {
    tell: (target, message, options) =>
      isName(view, target)
        ? rows.tell(targetOf(target), callOf(target, message), options)
        : rows.tell(target, message, options),
    ask: (target, message, options) => {
      if (isName(view, target)) return askOne(target, message, options);
      const isSample = typeof target === "object" && isName(view, target?.select);
      return isSample ? askSample(target, message, options) : rows.ask(target, message, options);
    },
    ...namedAdmin(parts),
  };
}

type Outcome = AskGroups["groups"][number]["outcome"];

function unwrapped(outcome: Outcome, call: Call): Outcome {
  if ("error" in outcome || outcome.state !== 1) return outcome;
  try {
    return ready(resultOf(outcome, call));
  } catch (error) {
    return { error: summaryOf(describeError(error)) };
  }
}
