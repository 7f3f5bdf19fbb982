import { KeyObject, randomBytes, webcrypto } from "node:crypto";
import { createRequire } from "node:module";
import { isIP } from "node:net";
import { MeshError } from "../../api/actor/errors.ts";

/** A certificate and its PKCS #8 private key, both in PEM. */
export interface KeyPair {
  readonly certificate: string;
  readonly key: string;
}

/** A certificate's validity period, in ms since the epoch, at whole seconds. */
export interface Lifetime {
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
}

/** The subject of a tier's certificate. */
export interface TierSubject extends Lifetime {
  readonly name: string;
  /** `spiffe://mesh-30k/<tier>/<name>`: the identity, independent of the machine. */
  readonly uri: string;
  /** The host names and IP addresses that clients connect to. */
  readonly hosts: readonly string[];
  /** Whether it accepts connections. Every tier may also be a client. */
  readonly isServer: boolean;
}

type X509Package = typeof import("@peculiar/x509");

/** Supported by all current TLS libraries, including those of nats-server and PostgreSQL. */
const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;

/** Loads the optional X.509 library. Throws MESH_NO_X509 if it is not installed. */
function loadX509(): X509Package {
  const load = createRequire(import.meta.url);
  try {
    // The library's dependency injection needs this polyfill of the global Reflect.
    load("reflect-metadata");
    const x509 = load("@peculiar/x509") as X509Package;
    x509.cryptoProvider.set(webcrypto);
    return x509;
  } catch (error) {
    throw new MeshError(
      "MESH_NO_X509",
      "certs: the packages @peculiar/x509 and reflect-metadata are not installed: " +
        "npm install @peculiar/x509@2 reflect-metadata",
      { cause: error },
    );
  }
}

/** Creates a self-signed CA that may sign only leaf certificates. */
export async function makeAuthority(name: string, lifetime: Lifetime): Promise<KeyPair> {
  const x509 = loadX509();
  const keys = await newKeys();
  const { keyCertSign, cRLSign } = x509.KeyUsageFlags;
  const made = await x509.X509CertificateGenerator.createSelfSigned({
    serialNumber: newSerial(),
    name: `CN=${name}`,
    ...datesOf(lifetime),
    signingAlgorithm: ALGORITHM,
    keys,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(keyCertSign | cRLSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return { certificate: made.toString("pem"), key: pemOf(keys.privateKey) };
}

/** Generates a key and a certificate for it, signed by the CA. */
export async function issueCertificate(authority: KeyPair, subject: TierSubject): Promise<KeyPair> {
  const x509 = loadX509();
  const issuer = new x509.X509Certificate(authority.certificate);
  const keys = await newKeys();
  const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;
  const names = subject.hosts.map(
    (value) => ({ type: isIP(value) ? "ip" : "dns", value }) as const,
  );
  const made = await x509.X509CertificateGenerator.create({
    serialNumber: newSerial(),
    subject: `CN=${subject.name}`,
    issuer: issuer.subject,
    ...datesOf(subject),
    signingAlgorithm: ALGORITHM,
    publicKey: keys.publicKey,
    signingKey: await signingKey(authority.key),
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      // A server in a server cluster also connects to its peers as a client.
      new x509.ExtendedKeyUsageExtension(
        subject.isServer ? [serverAuth, clientAuth] : [clientAuth],
      ),
      new x509.SubjectAlternativeNameExtension([...names, { type: "url", value: subject.uri }]),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  });
  return { certificate: made.toString("pem"), key: pemOf(keys.privateKey) };
}

function newKeys(): Promise<webcrypto.CryptoKeyPair> {
  return webcrypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
}

function pemOf(key: webcrypto.CryptoKey): string {
  return KeyObject.from(key).export({ type: "pkcs8", format: "pem" }) as string;
}

function signingKey(pem: string): Promise<webcrypto.CryptoKey> {
  const bytes = Buffer.from(pem.replace(/-----[^-]+-----|\s/g, ""), "base64");
  return webcrypto.subtle.importKey("pkcs8", bytes, ALGORITHM, false, ["sign"]);
}

/** A positive, unpredictable serial of 16 bytes, 126 bits of them random. */
function newSerial(): string {
  const bytes = randomBytes(16);
  bytes[0] = (bytes[0] & 0x7f) | 0x40;
  return bytes.toString("hex");
}

function datesOf({ notBeforeMs, notAfterMs }: Lifetime): { notBefore: Date; notAfter: Date } {
  return { notBefore: new Date(notBeforeMs), notAfter: new Date(notAfterMs) };
}
