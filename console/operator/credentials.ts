/** What operators log in with, and how a node's own credentials join those of its mesh. */
import type { Role } from "./role.ts";

/** Maximum enrolled operators. */
export const MAX_OPERATORS = 64;
/** Maximum per operator, allowing for spares. */
export const MAX_AUTHENTICATORS = 8;
/** Maximum removals that are remembered for imports. */
export const MAX_REMOVALS = 256;

/** An authenticator that was enrolled. */
export interface Authenticator {
  /** Credential id, base64url. */
  readonly id: string;
  /** COSE key, base64url. */
  readonly publicKey: string;
  /** Signature counter. It only increases, unless the authenticator does not count. */
  readonly counter: number;
  /** The authenticator's model. */
  readonly aaguid: string;
  readonly transports: readonly string[];
  /** Whether the credential can sync to other devices, and so to anyone with access to the sync account. */
  readonly isSynced: boolean;
  readonly enrolledMs: number;
}

/** A person who may log in. */
export interface Operator {
  readonly name: string;
  readonly role: Role;
  /** The operator's usual behaviour. Deviations raise an alarm. */
  readonly limits?: Limits;
  readonly authenticators: readonly Authenticator[];
}

/** An operator's usual login addresses, and usual hours for irreversible actions. An absent field is not checked. */
export interface Limits {
  /** Addresses of their browsers. */
  readonly from?: readonly string[];
  /** Hours of the day, UTC. */
  readonly hours?: readonly [from: number, to: number];
}

/** The break-glass TOTP secret, encrypted under its passphrase. */
export interface SealedSecret {
  readonly salt: string;
  readonly nonce: string;
  readonly sealed: string;
  /** Time step (30 s units since 1970) of the last accepted code. Codes up to that step are rejected as replays. */
  readonly lastStep: number;
}

/** The credentials of a mesh. They hold no secret in plain text. */
export interface Credentials {
  readonly operators: readonly Operator[];
  /** Null once it has been removed, so that no import brings it back. */
  readonly breakGlass?: SealedSecret | null | undefined;
  /** The removed operators, oldest first. `atMs` is in ms since 1970. */
  readonly removals?: readonly { readonly name: string; readonly atMs: number }[];
}

/** The result of {@link withImported}. */
export interface CredentialImport {
  readonly credentials: Credentials;
  /** The operators with an authenticator that was left out: the mesh has them with another role, or a limit is reached. */
  readonly refused: readonly string[];
}

/** Adds a node's `own` credentials to the mesh's. Removals stay in force. */
export function withImported(shared: Credentials, own: Credentials): CredentialImport {
  const operators = new Map(shared.operators.map((operator) => [operator.name, operator]));
  const ids = new Set(shared.operators.flatMap((each) => each.authenticators.map(({ id }) => id)));
  const refused: string[] = [];
  for (const operator of own.operators) {
    const { name, role } = operator;
    const removedMs = shared.removals?.findLast((removal) => removal.name === name)?.atMs ?? -1;
    const added = operator.authenticators.filter(
      ({ id, enrolledMs }) => !ids.has(id) && !(enrolledMs <= removedMs),
    );
    if (added.length === 0) continue;
    const known = operators.get(name);
    const authenticators = [...(known?.authenticators ?? []), ...added];
    const isAllowed = known === undefined ? operators.size < MAX_OPERATORS : known.role === role;
    if (isAllowed && authenticators.length <= MAX_AUTHENTICATORS)
      operators.set(name, { ...operator, ...known, authenticators });
    else refused.push(name);
  }
  const breakGlass = shared.breakGlass === undefined ? own.breakGlass : shared.breakGlass;
  return { credentials: { ...shared, operators: [...operators.values()], breakGlass }, refused };
}
