/** How commands that were made for a fixed topology apply to named agents. */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { KindOutline } from "../../base/api/named/named-agents.ts";
import { usageError } from "../terminal/exit.ts";
import { callIn, isDevicePayload, isNameIn } from "./named-call.ts";

type Given = Readonly<Record<string, unknown>>;

/** The commands that send one message to a selection, with the argument that has the selection. */
const SELECTED_BY: Readonly<Record<string, string>> = {
  scatter: "select",
  cascade: "select",
  forecast: "select",
  broadcast: "select",
  delegate: "to",
};

/**
 * The arguments with a message for `kind:*` turned into a call of its agents. Throws UsageError if the command does not
 * apply to named agents, or needs others that the mesh does not have.
 */
export function forNamedAgents(mesh: Mesh, command: string, args: Given): Given {
  if (mesh.named === undefined) return args;
  const { kinds } = mesh.named;
  const refuse = (field: string, problem: string): never => {
    throw usageError(command, problem, field);
  };
  const kindOf = (value: unknown): (typeof kinds)[number] | undefined =>
    kinds.find(({ name }) => isNameIn(mesh, value) && value.startsWith(`${name}:`));
  const hasOnlyKinds = mesh.topology.agents === mesh.topology.named;
  if (command === "scale" && hasOnlyKinds)
    refuse(
      "action",
      "does not apply to named agents, which are created by their first call; see --max-active of start",
    );
  const alone = command === "ask" && args.address === undefined ? kindOf(args.message) : undefined;
  if (alone !== undefined)
    refuse(
      "message",
      alone.remote === true
        ? "the action or message is missing"
        : `the action is missing; ${alone.name} has ${Object.keys(alone.actions).join(", ")}`,
    );

  const field = command === "ask" && args.address === undefined ? "select" : SELECTED_BY[command];
  // A resume has the selection and the message of its cascade.
  if (field === undefined || args.resume === true) return args;
  // Devices can be selected by capability too.
  const mayBeCapability =
    mesh.devices !== undefined && (args[field] ?? args.capability) !== undefined;
  const entries = [args[field]].flat();
  if (hasOnlyKinds && !mayBeCapability && !entries.every((entry) => isNameIn(mesh, entry))) {
    const example = exampleFor(kinds, command, field, args.task ?? args.message);
    refuse(field, `this mesh has only named agents, so give an action and a kind: ${example}`);
  }
  const selected = [...new Set(entries.map(kindOf))];
  const kind = selected.find((each) => each !== undefined);
  if (kind === undefined || command === "ask") return args;
  const sent = command === "delegate" ? "task" : "message";
  if (selected.every((each) => !each || isDevicePayload(mesh, each.name, args[sent]))) return args;
  if (selected.length > 1)
    refuse(field, `${field}: a call is for one kind, so select only agents of ${kind.name}`);
  if (kind.remote === true) return { ...args, [sent]: [kind.name, ...callIn(command, args[sent])] };
  const given = args[sent] === undefined ? [] : [args[sent]];
  // An action with the name of a verb has been read as the verb.
  const isVerb = Object.hasOwn(kind.actions, String(args.verb));
  const words = given.flatMap((message) =>
    isVerb && typeof message !== "string" ? message : callIn(command, message),
  );
  const call =
    isVerb && !Object.hasOwn(kind.actions, String(words[0])) ? [args.verb, ...words] : words;
  if (!Object.hasOwn(kind.actions, String(call[0])))
    refuse(
      "message",
      `expected an action of ${kind.name} (${Object.keys(kind.actions).join(", ")})`,
    );
  return { ...args, [sent]: [kind.name, ...call] };
}

/** A command line with the action that the user gave, for the kinds that may have it; otherwise with any kind's action. */
function exampleFor(
  kinds: readonly KindOutline[],
  command: string,
  field: string,
  given: unknown,
): string {
  const word = typeof given === "string" ? /^[\w$-]+/.exec(given)?.[0] : undefined;
  const own = kinds.filter(({ actions }) => word !== undefined && Object.hasOwn(actions, word));
  // A device or service accepts any action.
  const able = own.length > 0 ? own : kinds.filter(({ remote }) => word !== undefined && remote);
  const [action = "ACTION"] = able.length > 0 ? [word] : Object.keys(kinds[0].actions);
  const selections = (able.length > 0 ? able : [kinds[0]]).map(({ name }) => `'${name}:*'`);
  return `${command} ${action} --${field} ${selections.join(" or ")}`;
}
