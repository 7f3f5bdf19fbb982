/**
 * A message wrapped with the capabilities it requires of its handler and its sender's capability token. It is sent in
 * place of the message as one msgpack extension, so the parts stay together in custody, the journal, frozen files and
 * dead letters.
 */
export class AuthorizedMessage {
  /** Names of the capabilities that the handler must have; may be empty. */
  readonly requires: readonly string[];
  /** The capability token (`base/trust/crypto/token-chain.ts`), if any. */
  readonly token: Uint8Array | undefined;
  readonly message: unknown;

  constructor(requires: readonly string[], token: Uint8Array | undefined, message: unknown) {
    this.requires = requires;
    this.token = token;
    this.message = message;
  }

  /** Unwraps an enclosed message; returns any other value unchanged. */
  static contentOf(value: unknown): unknown {
    return value instanceof AuthorizedMessage ? value.message : value;
  }
}

/** The msgpack extension type. Types from 100 up are msgpackr's, and users of the mesh define none. */
export const ENCLOSED_EXTENSION = 64;

/** The list that is encoded for an enclosed message. */
export function enclosedParts({ requires, token, message }: AuthorizedMessage): unknown[] {
  return [requires, token ?? null, message];
}

/** The inverse of {@link enclosedParts}. Throws RangeError if malformed, since the bytes may be untrusted. */
export function enclosedOf(parts: unknown): AuthorizedMessage {
  const [requires, token, message] = Array.isArray(parts) ? parts : [];
  const isList = Array.isArray(requires) && requires.every((name) => typeof name === "string");
  if (isList && (token === null || token instanceof Uint8Array))
    return new AuthorizedMessage(requires, token ?? undefined, message);
  throw new RangeError(
    "authorized message: expected names, a token and a message, got something else",
  );
}
