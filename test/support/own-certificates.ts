// Hides the machine's extra CA certificates from test processes. They use only loopback, and reading the certificates
// takes twice as long as the rest of Node's startup.

/** The environment that a process still needs to reach the machine's registry. */
export function machineCertificates(): Record<string, string> {
  const kept = process.env.KEPT_EXTRA_CA_CERTS;
  return kept === undefined ? {} : { NODE_EXTRA_CA_CERTS: kept };
}

export default function setup(): () => void {
  const before = process.env.NODE_EXTRA_CA_CERTS;
  if (before !== undefined) process.env.KEPT_EXTRA_CA_CERTS = before;
  delete process.env.NODE_EXTRA_CA_CERTS;
  return () => Object.assign(process.env, machineCertificates());
}
