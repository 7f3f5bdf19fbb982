import { X509Certificate } from "node:crypto";
import { existsSync, readdirSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import { checkWholeNumber, InvalidOptionError, MeshError } from "../../api/actor/errors.ts";
import { systemClock } from "../../platform/clock.ts";
import { replaceFile } from "../../platform/files/atomic-write.ts";
import { whileLocked } from "../../platform/locks/directory-lock.ts";
import { type KeyEnvironment, newSealSecret, openingSecret, readKeys } from "./key-files.ts";
import { seal, unseal } from "./sealed-file.ts";
import { issueCertificate, type KeyPair, type Lifetime, makeAuthority } from "./x509-issuer.ts";

/** The roles of a TLS certificate: a server that accepts connections, the orchestrator, or a node hosting sectors. */
export const TIERS = ["server", "orchestrator", "node"] as const;
/** One of {@link TIERS}. */
export type Tier = (typeof TIERS)[number];

/** Default lifetime of a certificate in days, for monthly renewal. */
export const DEFAULT_DAYS = 30;
export const MAX_DAYS = 825;
const DAY_MS = 86_400_000;
const AUTHORITY_DAYS = 3_653;
/** Certificates are backdated by this much to allow for clock skew. */
const SKEW_MS = 300_000;
/** A certificate is due for renewal when this share of its lifetime is left. Until expiry, old and new are valid. */
const DUE_SHARE = 1 / 3;
const NAME = /^[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?$/;
const HOST = /^(\*\.)?[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?$/i;
const AUTHORITY = "ca";
const PURPOSE = "ca.key.sealed";
const URI = "spiffe://mesh-30k/";

/** A certificate in the `certs/` directory. */
export interface TierCertificate extends Lifetime {
  readonly name: string;
  /** `ca` for a certificate authority. */
  readonly tier: Tier | "ca";
  readonly hosts: readonly string[];
  readonly serial: string;
  /** SHA-256 of the certificate, hexadecimal. */
  readonly fingerprint: string;
  /** `due` means that less than a third of its lifetime is left. */
  readonly state: "valid" | "due" | "expired";
  readonly file: string;
}

/** A request for a certificate. */
export interface TierRequest {
  readonly name: string;
  readonly tier: Tier;
  readonly hosts: readonly string[];
  /** 1 to 825. */
  readonly days: number;
}

/** The sealed record: the CA's key pair, the latest expiry of anything it signed, and the same for earlier CAs. */
interface Authority extends KeyPair {
  untilMs: number;
  readonly old: readonly { readonly fingerprint: string; readonly untilMs: number }[];
}

/**
 * The TLS certificates of a mesh's machines, stored under `certs/` in a data directory:
 *
 *     ca.pem           the trusted CAs, newest first; public
 *     ca.key.sealed    the newest CA with its key, sealed like the files in `keys/`
 *     NAME.pem         one machine's certificate and key; owner-only, replaced atomically
 *
 * An old certificate stays valid until it expires, so its replacement can be deployed at any time before that.
 */
export class TierCertificates {
  readonly folder: string;
  readonly #env: KeyEnvironment;
  readonly #sealDirectory: string;

  constructor(dataDir: string, env: KeyEnvironment) {
    this.folder = join(dataDir, "certs");
    this.#sealDirectory = join(dataDir, "keys");
    this.#env = env;
  }

  get exists(): boolean {
    return existsSync(this.#path(AUTHORITY));
  }

  /** Creates the CA and these certificates. Throws MESH_CERTS if a CA already exists. */
  async init(requests: readonly TierRequest[]): Promise<void> {
    for (const request of requests) mustBe(request);
    this.#assertAbsent();
    await this.#locked(async () => {
      this.#assertAbsent();
      const made = await this.#newAuthority([]);
      for (const request of requests) await this.#issue(made, request);
      // Write `ca.pem` last: until it exists the directory has no CA, whatever a crash left behind.
      this.#trust(made);
    });
  }

  /** Issues a certificate. Throws MESH_CERTS if the name already has one; use `rotate` to renew it. */
  async issue(request: TierRequest): Promise<void> {
    mustBe(request);
    await this.#locked(async () => {
      if (existsSync(this.#path(request.name)))
        throw new MeshError("MESH_CERTS", `${request.name}: has a certificate already: rotate it`);
      await this.#issue(this.#authority(), request);
    });
  }

  /** The certificates that `rotate` would renew for `which`: due ones (undefined), `all`, or one by name. */
  toRotate(which: string | undefined): readonly TierCertificate[] {
    const leaves = this.list().filter(({ tier }) => tier !== "ca");
    if (which === "all") return leaves;
    if (which === undefined) return leaves.filter(({ state }) => state !== "valid");
    const found = leaves.filter(({ name }) => name === which);
    if (found.length > 0) return found;
    const names = leaves.map(({ name }) => name).join(", ");
    throw new InvalidOptionError("name", which, `all, ca, or one of ${names}`);
  }

  /** Reissues the selected certificates with new keys, keeping their other settings. Returns their names. */
  async rotate(which: string | undefined, days: number | undefined): Promise<readonly string[]> {
    return this.#locked(async () => {
      const authority = this.#authority();
      const renewed = this.toRotate(which);
      for (const { name, tier, hosts, notBeforeMs, notAfterMs } of renewed) {
        const before = Math.max(1, Math.round((notAfterMs - notBeforeMs - SKEW_MS) / DAY_MS));
        await this.#issue(authority, { name, tier: tier as Tier, hosts, days: days ?? before });
      }
      this.#trust(authority);
      return renewed.map(({ name }) => name);
    });
  }

  /**
   * Creates a new CA, which signs from now on. The old CA stays trusted while anything it signed is valid. Distribute
   * `ca.pem` to every machine before the next `rotate all`.
   */
  async rotateAuthority(): Promise<void> {
    await this.#locked(async () => {
      const { certificate, untilMs, old } = this.#authority();
      const { fingerprint256: fingerprint } = parsed(AUTHORITY, certificate);
      const made = await this.#newAuthority([...old, { fingerprint, untilMs }]);
      this.#trust(made);
    });
  }

  /** Lists the CAs, then the other certificates by name. Throws MESH_CERTS if there is no CA. */
  list(): readonly TierCertificate[] {
    const nowMs = systemClock.dateMs();
    const authorities = this.#authorities().map((one) =>
      described(AUTHORITY, this.#path(AUTHORITY), one, nowMs),
    );
    const leaves = this.#names().map((name) => {
      const file = this.#path(name);
      return described(name, file, parsed(file, textOf(readKeys(file))), nowMs);
    });
    return [...authorities, ...leaves];
  }

  async #issue(authority: Authority, request: TierRequest): Promise<void> {
    const { name, tier, hosts, days } = request;
    const lifetime = lifetimeOf(days);
    // A certificate must not outlive its CA.
    const authorityEndMs = endOf(parsed(AUTHORITY, authority.certificate));
    const notAfterMs = Math.min(lifetime.notAfterMs, authorityEndMs);
    const { certificate, key } = await issueCertificate(authority, {
      name,
      uri: `${URI}${tier}/${name}`,
      hosts,
      isServer: tier === "server",
      notBeforeMs: lifetime.notBeforeMs,
      notAfterMs,
    });
    authority.untilMs = Math.max(authority.untilMs, notAfterMs);
    // Record the expiry before writing the certificate, so that its CA stays trusted as long as it is valid.
    this.#seal(authority);
    this.#write(name, `${certificate.trimEnd()}\n${key}`);
  }

  async #newAuthority(old: Authority["old"]): Promise<Authority> {
    const made = await makeAuthority("mesh-30k CA", lifetimeOf(AUTHORITY_DAYS));
    const authority = { ...made, untilMs: 0, old };
    this.#seal(authority);
    return authority;
  }

  #seal(authority: Authority): void {
    const secret = newSealSecret(this.#sealDirectory, this.#env);
    const sealed = seal(Buffer.from(JSON.stringify(authority)), secret, PURPOSE);
    replaceFile(join(this.folder, PURPOSE), sealed);
  }

  #authority(): Authority {
    this.#assertExists();
    const sealed = readKeys(join(this.folder, PURPOSE));
    const secret = openingSecret(this.#sealDirectory, sealed, this.#env);
    return JSON.parse(textOf(unseal(sealed, secret, PURPOSE))) as Authority;
  }

  /** Writes `ca.pem`: this CA, and the earlier ones whose certificates may still be in use. */
  #trust({ certificate, old }: Authority): void {
    const nowMs = systemClock.dateMs();
    const inUse = new Set(
      old.filter(({ untilMs }) => untilMs > nowMs).map(({ fingerprint }) => fingerprint),
    );
    const before = this.exists ? this.#authorities() : [];
    const trusted = before.filter(({ fingerprint256 }) => inUse.has(fingerprint256));
    const pems = [certificate, ...trusted.map((one) => one.toString())];
    this.#write(AUTHORITY, pems.map((pem) => pem.trimEnd()).join("\n"));
  }

  #authorities(): readonly X509Certificate[] {
    this.#assertExists();
    const file = this.#path(AUTHORITY);
    const blocks = textOf(readKeys(file)).match(
      /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g,
    );
    return (blocks ?? []).map((pem) => parsed(file, pem));
  }

  #names(): readonly string[] {
    return readdirSync(this.folder)
      .filter((file) => file.endsWith(".pem") && file !== `${AUTHORITY}.pem`)
      .map((file) => file.slice(0, -".pem".length))
      .sort();
  }

  #locked<T>(act: () => Promise<T>): Promise<T> {
    return whileLocked(join(this.folder, "lock"), act);
  }

  #write(name: string, text: string): void {
    replaceFile(this.#path(name), Buffer.from(text.endsWith("\n") ? text : `${text}\n`));
  }

  #path(name: string): string {
    return join(this.folder, `${name}.pem`);
  }

  #assertAbsent(): void {
    if (this.exists)
      throw new MeshError(
        "MESH_CERTS",
        `${this.folder}: has an authority already: rotate it (certs rotate ca), or move the directory away`,
      );
  }

  #assertExists(): void {
    if (!this.exists)
      throw new MeshError(
        "MESH_CERTS",
        `${this.folder}: no certificate authority found: create one with certs init`,
      );
  }
}

function mustBe({ name, hosts, tier, days }: TierRequest): void {
  if (!NAME.test(name) || name === AUTHORITY)
    throw new InvalidOptionError("name", name, "1 to 63 of a-z 0-9 . -, and not ca");
  const wrong = hosts.find((host) => isIP(host) === 0 && !HOST.test(host));
  if (wrong !== undefined)
    throw new InvalidOptionError("hosts", wrong, "names or addresses of machines");
  if (tier === "server" && hosts.length === 0)
    throw new InvalidOptionError(
      "hosts",
      "nothing",
      "the host names or addresses that clients use to reach the server",
    );
  checkWholeNumber("days", days, 1, MAX_DAYS);
}

/** A validity period starting now, in whole seconds, which is the resolution of X.509. */
function lifetimeOf(days: number): Lifetime {
  const nowMs = Math.floor(systemClock.dateMs() / 1000) * 1000;
  return { notBeforeMs: nowMs - SKEW_MS, notAfterMs: nowMs + days * DAY_MS };
}

function endOf(certificate: X509Certificate): number {
  return Date.parse(certificate.validTo);
}

function parsed(file: string, pem: string): X509Certificate {
  try {
    return new X509Certificate(pem);
  } catch (error) {
    throw new MeshError("MESH_CERTS", `${file}: expected a certificate, got something else`, {
      cause: error,
    });
  }
}

function described(
  name: string,
  file: string,
  certificate: X509Certificate,
  nowMs: number,
): TierCertificate {
  const { serialNumber, fingerprint256, validFrom, subjectAltName = "" } = certificate;
  const notBeforeMs = Date.parse(validFrom);
  const notAfterMs = endOf(certificate);
  const dueMs = notAfterMs - (notAfterMs - notBeforeMs) * DUE_SHARE;
  const names = subjectAltName.split(", ");
  const uri = names.find((one) => one.startsWith(`URI:${URI}`))?.slice(`URI:${URI}`.length);
  const tier = TIERS.find((one) => uri?.startsWith(`${one}/`)) ?? "ca";
  return {
    name,
    tier,
    hosts: names.flatMap((one) => /^(?:DNS|IP Address):(.+)$/.exec(one)?.[1] ?? []),
    serial: serialNumber,
    fingerprint: fingerprint256.replaceAll(":", "").toLowerCase(),
    notBeforeMs,
    notAfterMs,
    state: nowMs >= notAfterMs ? "expired" : nowMs >= dueMs ? "due" : "valid",
    file,
  };
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString("utf8");
}
