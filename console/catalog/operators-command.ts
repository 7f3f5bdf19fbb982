/** `operators`: manages the operators who may log in, and their credentials. */

import { MeshError } from "../../base/api/actor/errors.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import {
  type CommandWatch,
  type MeshCommand,
  type MeshSession,
  meshCommand,
} from "../command/command.ts";
import {
  choiceArgument,
  choiceOption,
  flagOption,
  option,
  textArgument,
} from "../command/parameters.ts";
import { hours, words } from "../command/values.ts";
import type { Authorizer } from "../operator/authorizer.ts";
import { clientAddress } from "../operator/client-address.ts";
import type { Limits } from "../operator/credentials.ts";
import { INVITED_MS } from "../operator/logins.ts";
import { ROLES, type Role } from "../operator/role.ts";
import { ConsoleError } from "../terminal/exit.ts";
import type { Style } from "../terminal/style.ts";
import { tableOf } from "../terminal/table.ts";

const ACTIONS = ["list", "invite", "limit", "remove", "break-glass", "no-break-glass"] as const;
type Action = (typeof ACTIONS)[number];

interface Listed {
  readonly name: string;
  readonly role: Role;
  readonly authenticators: number;
  /** How many of the authenticators can sync to other devices. */
  readonly synced: number;
  readonly sinceMs: number;
  /** The operator's usual behaviour. Deviations raise an alarm. */
  readonly limits: Limits;
}

interface Outcome {
  readonly action: Action;
  readonly dryRun: boolean;
  readonly operators: readonly Listed[];
  readonly hasBreakGlass: boolean;
  /** From `invite`: a single-use bearer token for enrolling. It is shown only here. */
  readonly invitation?: string;
  /** The enrolment URL; null if no HTTP server is listening. */
  readonly url?: string | null;
  readonly untilMs?: number;
  /** From `break-glass`: shown once, and never stored in plain text. */
  readonly breakGlass?: { readonly passphrase: string; readonly uri: string };
}

/** The session's gate. Throws ConsoleError if the mesh has none. */
export function authorizerOf({ watch }: MeshSession, command: string): Authorizer {
  if (watch !== undefined) return watch.authorizer;
  throw new ConsoleError(
    "CONSOLE_NO_GATE",
    `${command}: this mesh has no console or HTTP server, so it has no operators`,
  );
}

/** `operators [list|invite NAME [--role R]|limit NAME|remove NAME|break-glass|no-break-glass]`. */
export const operatorsCommand: MeshCommand = meshCommand({
  name: "operators",
  help: "List, invite and remove dashboard operators, and set up break-glass access.",
  details:
    "An invitation opens a page for enrolling a security key, a phone or this computer. It works once, within 15 " +
    "minutes. Operators log in with that authenticator, which verifies them by PIN, fingerprint or face. " +
    "`break-glass` creates a passphrase and a TOTP secret, shown once. With both, someone without an " +
    "authenticator can view and freeze the mesh, and nothing else. Once an operator is enrolled, the token in " +
    "the printed URL is read-only (see --token-role). `limit` sets the addresses an operator may log in from, " +
    "and the hours in which they may destroy, grant or revoke. A violation suspends the operator and freezes the " +
    "mesh (see threats). Operators are stored under operators/ in the data directory, or with several " +
    "nodes in their shared store.",
  parameters: {
    action: choiceArgument(
      ACTIONS,
      "list (default), invite, limit, remove, break-glass or no-break-glass",
    ),
    name: textArgument("the name of an operator", "name of the operator"),
    role: choiceOption(
      "role",
      ROLES,
      `invite: the operator's role: ${ROLES.join(", ")} (default: operate)`,
    ),
    from: option(
      "address,…",
      words("addresses, separated by commas", 64),
      "limit: addresses the operator may log in from (default: any)",
    ),
    hours: option(
      "8-18",
      hours(),
      "limit: hours (UTC) in which the operator may destroy, grant and revoke (default: any)",
    ),
    dryRun: flagOption("show what would be done, without doing it"),
  },
  examples: [
    "operators",
    "operators invite alice --role admin",
    "operators limit alice --from 10.0.0.7,10.0.0.8 --hours 8-18",
    "operators remove alice",
    "operators break-glass",
  ],
  changes: ({ action = "list", dryRun }) => action !== "list" && dryRun !== true,
  destroys: true,
  check: ({ action = "list", name, role, from, hours: within }, refuse) => {
    const isNamed = ["invite", "limit", "remove"].includes(action);
    if (isNamed !== (name !== undefined))
      refuse(isNamed ? `${action} needs a <name>` : `${action} takes no <name>`, "name");
    if (role !== undefined && action !== "invite") refuse("--role applies only to invite", "role");
    if ((from ?? within) !== undefined && action !== "limit")
      refuse("--from and --hours apply only to limit", "from");
    // A host name or a typo would never match, so the operator's next login would look like theft.
    const wrong = from?.find((each) => clientAddress(each) === undefined);
    if (wrong === undefined) return;
    refuse(`--from: expected addresses such as 10.0.0.7, got ${JSON.stringify(wrong)}`, "from");
  },
  run: async (
    session,
    { action = "list", name = "", role = "operate", from, hours: within, dryRun = false },
  ): Promise<Outcome> => {
    const authorizer = authorizerOf(session, "operators");
    if (action === "invite" || action === "remove") mayChange(session, name);
    if (action === "invite") authorizer.logins.expectInvitable(name, role);
    if (dryRun) return outcomeOf(authorizer, action, true);
    const who = (session.watch as CommandWatch).caller.who;
    const { logins } = authorizer;
    if (action === "invite") {
      const invitation = logins.invite(name, role);
      const untilMs = Math.floor(authorizer.nowMs()) + INVITED_MS;
      authorizer.access("invite", name, { role, more: { by: who } });
      const place = authorizer.loginOrigin;
      const url = place ? `${place}/#invitation=${invitation}` : null;
      return { ...outcomeOf(authorizer, action), invitation, url, untilMs };
    }
    if (
      action === "limit" &&
      !(await logins.operators.limit(name, defined({ from, hours: within })))
    )
      throw nobody(name);
    if (action === "remove" && !(await logins.remove(name))) throw nobody(name);
    if (action === "no-break-glass") await logins.clearBreakGlass();
    const secrets = action === "break-glass" && { breakGlass: await logins.setBreakGlass() };
    return { ...outcomeOf(authorizer, action), ...secrets };
  },
  render: renderOutcome,
});

/** Keeps the set of operators fixed during an operator threat, so that a suspect cannot create one who lifts it. */
function mayChange({ mesh }: MeshSession, name: string): void {
  const { held, suspended } = mesh.threats.status();
  if (!held || suspended.includes(name)) return;
  throw new MeshError(
    "MESH_HELD",
    "operators: the mesh is frozen because of an operator threat: until it is lifted, invitations are disabled and only " +
      "suspended operators can be removed",
  );
}

function nobody(name: string): ConsoleError {
  const message = `operators: there is no operator ${JSON.stringify(name)}`;
  return new ConsoleError("MESH_NO_OPERATOR", message);
}

function outcomeOf(authorizer: Authorizer, action: Action, dryRun = false): Outcome {
  const { operators, breakGlass } = authorizer.logins;
  const listed = operators.list.map(({ name, role, authenticators, limits = {} }) => ({
    name,
    role,
    authenticators: authenticators.length,
    synced: authenticators.filter(({ isSynced }) => isSynced).length,
    sinceMs: Math.min(...authenticators.map(({ enrolledMs }) => enrolledMs)),
    limits,
  }));
  return { action, dryRun, operators: listed, hasBreakGlass: breakGlass.isSet };
}

function renderOutcome(outcome: Outcome, style: Style): string {
  const { action, dryRun, operators, hasBreakGlass, invitation, url, breakGlass } = outcome;
  if (dryRun && action !== "list") return `Would ${action}; nothing was done`;
  if (invitation !== undefined) {
    const how = url ? `Open ${style.bold(url)}` : `Invitation code: ${style.bold(invitation)}`;
    return `${how}\nvalid once, for ${INVITED_MS / 60_000} minutes; anyone who has it can enrol`;
  }
  if (breakGlass !== undefined) {
    return [
      style.bold("Store this securely: it is not shown again."),
      `Passphrase: ${breakGlass.passphrase}`,
      `For an authenticator app: ${breakGlass.uri}`,
      "Together they allow read-only access and freeze, nothing else.",
    ].join("\n");
  }
  const none = "no operators are enrolled: operators invite NAME --role admin";
  const page = tableOf(operators, none, style, {
    OPERATOR: ({ name }) => name,
    ROLE: ({ role }) => role,
    AUTHENTICATORS: { right: ({ authenticators }) => String(authenticators) },
    SYNCED: { right: ({ synced }) => String(synced) },
    SINCE: ({ sinceMs }) => new Date(sinceMs).toISOString(),
    FROM: ({ limits }) => limits.from?.join(", ") ?? "anywhere",
    HOURS: ({ limits }) => (limits.hours === undefined ? "any" : `${limits.hours.join("-")} UTC`),
  });
  return `${page}\nbreak-glass ${hasBreakGlass ? "is set up" : "is not set up"}`;
}
