/**
 * WebAuthn: builds the options for the browser and verifies its responses. User presence and user verification
 * (biometrics or the authenticator's PIN) are always required. The library is loaded on first use.
 */
import { errorMessageOf } from "../terminal/exit.ts";
import type { AuthenticatorAllowlist } from "./authenticator-allowlist.ts";
import type { Authenticator } from "./credentials.ts";
import { RefusedError } from "./role.ts";

type Library = typeof import("@simplewebauthn/server");
type RegistrationResponse = Parameters<Library["verifyRegistrationResponse"]>[0]["response"];
type AuthenticationResponse = Parameters<Library["verifyAuthenticationResponse"]>[0]["response"];

/** The WebAuthn relying party. Credentials work only for the party they were enrolled with. */
export interface RelyingParty {
  /** A domain name such as `localhost` or `mesh.example.com`. WebAuthn does not allow IP addresses. */
  readonly id: string;
  /** Allowed page origins. */
  readonly origins: readonly string[];
}

/** Attestation formats, each verified against the manufacturer root certificates. */
const ATTESTATIONS = [
  "packed",
  "fido-u2f",
  "tpm",
  "apple",
  "android-key",
  "android-safetynet",
] as const;
/** EdDSA, ES256, RS256. */
const ALGORITHMS = [-8, -7, -257];
/** Time the user has to complete a ceremony, ms. */
export const CEREMONY_MS: number = 120_000;

function load(): Promise<Library> {
  return import("@simplewebauthn/server");
}

/** The options for `navigator.credentials.create`, as JSON. `challenge` is base64url. */
export async function creationOptions(
  party: RelyingParty,
  name: string,
  known: readonly Authenticator[],
  challenge: string,
  allowlist?: AuthenticatorAllowlist,
): Promise<unknown> {
  const { generateRegistrationOptions } = await load();
  return generateRegistrationOptions({
    rpName: "mesh-30k",
    rpID: party.id,
    userName: name,
    userDisplayName: name,
    challenge: new Uint8Array(Buffer.from(challenge, "base64url")),
    timeout: CEREMONY_MS,
    attestationType: allowlist === undefined ? "none" : "direct",
    excludeCredentials: known.map(({ id, transports }) => ({ id, transports: [...transports] })),
    authenticatorSelection: { residentKey: "preferred", userVerification: "required" },
    supportedAlgorithmIDs: ALGORITHMS,
  });
}

/** The options for `navigator.credentials.get`, as JSON. */
export async function requestOptions(
  party: RelyingParty,
  allowed: readonly Authenticator[],
  challenge: string,
): Promise<unknown> {
  const { generateAuthenticationOptions } = await load();
  return generateAuthenticationOptions({
    rpID: party.id,
    allowCredentials: allowed.map(({ id, transports }) => ({ id, transports: [...transports] })),
    challenge: new Uint8Array(Buffer.from(challenge, "base64url")),
    timeout: CEREMONY_MS,
    userVerification: "required",
  });
}

/** The challenge that an answer was made for, base64url; undefined when it cannot be read. */
export function challengeOf(answer: unknown): string | undefined {
  try {
    const { response } = answer as { response: { clientDataJSON: string } };
    const client = JSON.parse(Buffer.from(response.clientDataJSON, "base64url").toString("utf8"));
    return typeof client.challenge === "string" ? client.challenge : undefined;
  } catch {
    return undefined;
  }
}

/** The id of the authenticator that answered; "" when it cannot be read. */
export function credentialOf(answer: unknown): string {
  const { id } = (answer ?? {}) as { id?: unknown };
  return typeof id === "string" ? id.slice(0, 1_024) : "";
}

/** Verifies a registration response. Throws RefusedError if the authenticator may not be enrolled. */
export async function verifyCreation(
  party: RelyingParty,
  answer: unknown,
  challenge: string,
  nowMs: number,
  allowlist?: AuthenticatorAllowlist,
): Promise<Authenticator> {
  const { verifyRegistrationResponse, SettingsService } = await load();
  const certificates = [...(allowlist?.roots ?? [])];
  if (certificates.length > 0)
    for (const identifier of ATTESTATIONS)
      SettingsService.setRootCertificates({ identifier, certificates });
  const verified = await verifyRegistrationResponse({
    response: answer as RegistrationResponse,
    expectedChallenge: challenge,
    expectedOrigin: [...party.origins],
    expectedRPID: party.id,
    requireUserPresence: true,
    requireUserVerification: true,
    supportedAlgorithmIDs: ALGORITHMS,
  }).catch(refuse);
  const info = verified.registrationInfo;
  if (!verified.verified || info === undefined || !info.userVerified)
    throw badAssertion("not verified");
  const { credential, aaguid, credentialDeviceType } = info;
  if (allowlist !== undefined) await expectAllowedModel(allowlist, info);
  return {
    id: credential.id,
    publicKey: Buffer.from(credential.publicKey).toString("base64url"),
    counter: credential.counter,
    aaguid,
    transports: (credential.transports ?? []).slice(0, 8),
    isSynced: credentialDeviceType === "multiDevice",
    enrolledMs: Math.floor(nowMs),
  };
}

/** Rejects an authenticator whose model is not allowed or, if roots are configured, not attested. */
async function expectAllowedModel(
  { aaguids, roots }: AuthenticatorAllowlist,
  { aaguid, attestationObject }: { aaguid: string; attestationObject: Uint8Array<ArrayBuffer> },
): Promise<void> {
  if (aaguids?.includes(aaguid) === false)
    throw badAssertion(`model ${aaguid} is not in this mesh's allowlist (--authenticators)`);
  if (roots.length === 0) return;
  const { decodeAttestationObject } = await import("@simplewebauthn/server/helpers");
  // With self-attestation or none, an authenticator can claim any model.
  if (decodeAttestationObject(attestationObject).get("attStmt").get("x5c") === undefined)
    throw badAssertion(
      "this mesh requires attestation of the model, and this authenticator has no vendor certificate",
    );
}

/** Verifies an assertion and returns the new signature counter. Throws RefusedError if it is invalid. */
export async function verifyAssertion(
  party: RelyingParty,
  answer: unknown,
  challenge: string,
  { id, publicKey, counter, transports }: Authenticator,
): Promise<number> {
  const { verifyAuthenticationResponse } = await load();
  const verified = await verifyAuthenticationResponse({
    response: answer as AuthenticationResponse,
    expectedChallenge: challenge,
    expectedOrigin: [...party.origins],
    expectedRPID: party.id,
    requireUserVerification: true,
    credential: {
      id,
      publicKey: new Uint8Array(Buffer.from(publicKey, "base64url")),
      counter,
      transports: [...transports],
    },
  }).catch(refuse);
  // The library throws for every other failure.
  if (!verified.verified) throw badAssertion("its signature is invalid");
  return verified.authenticationInfo.newCounter;
}

/** The library's message names the fault: challenge, origin, RP id, flags, signature or counter. */
function refuse(error: unknown): never {
  throw badAssertion(errorMessageOf(error));
}

/** The refusal of an authenticator's response. */
export function badAssertion(why: string): RefusedError {
  return new RefusedError("assertion", `authenticator: ${why.slice(0, 300)}`);
}
