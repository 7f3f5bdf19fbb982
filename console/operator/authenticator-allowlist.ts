/** Allowlist of authenticator models that may be enrolled. */
import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { ConfigError, errorMessageOf } from "../terminal/exit.ts";

/** Requirements for an authenticator. An undefined or empty field imposes none. */
export interface AuthenticatorAllowlist {
  /** Allowed models by AAGUID, in lower case. */
  readonly aaguids: readonly string[] | undefined;
  /** Manufacturer root certificates (PEM). If given, an authenticator needs an attestation that chains to one. */
  readonly roots: readonly string[];
}

const PEM = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;
const AAGUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/** Builds the allowlist from the settings; undefined if any model is allowed. Throws ConfigError for bad input. */
export function loadAllowlist(
  aaguids: readonly string[] | undefined,
  rootsPath: string | undefined,
): AuthenticatorAllowlist | undefined {
  if (aaguids === undefined && rootsPath === undefined) return undefined;
  const named = aaguids?.map((aaguid) => aaguid.toLowerCase());
  const wrong = named?.find((aaguid) => !AAGUID.test(aaguid));
  if (wrong !== undefined)
    throw new ConfigError([
      `authenticators: expected AAGUIDs such as 2fc0579f-8113-47ea-b116-bb5a8db9202a, got ${JSON.stringify(wrong)}`,
    ]);
  return { aaguids: named, roots: rootsPath === undefined ? [] : rootsIn(rootsPath) };
}

function rootsIn(path: string): readonly string[] {
  try {
    const roots = readFileSync(path, "utf8").match(PEM) ?? [];
    for (const root of roots) new X509Certificate(root);
    if (roots.length > 0) return roots;
  } catch (error) {
    throw new ConfigError([`authenticator-roots: ${path}: ${errorMessageOf(error)}`]);
  }
  throw new ConfigError([`authenticator-roots: ${path}: expected certificates (PEM), got none`]);
}
