// Runs the manifest's container as a process, on directories that are set up as the kubelet sets up volumes.
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  chownSync,
  copyFileSync,
  mkdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { get } from "node:https";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { parse, parseAllDocuments } from "yaml";
import { selfSigned } from "../support/certificate.ts";
import { until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { freePort } from "../support/nats-server.ts";

const pathOf = (name) => fileURLToPath(new URL(`../../${name}`, import.meta.url));
const documents = parseAllDocuments(readFileSync(pathOf("deploy/kubernetes.yaml"), "utf8"));
const kind = (name) => documents.map((one) => one.toJS()).find((one) => one.kind === name);
const pod = kind("StatefulSet").spec.template.spec;
const [container] = pod.containers;
const file = kind("ConfigMap").data["mesh.yaml"];
const ofImage = readFileSync(pathOf("deploy/Dockerfile"), "utf8").matchAll(/^ +(MESH_\w+)=(\S+)/gm);
const variables = {
  ...Object.fromEntries([...ofImage].map(([, name, value]) => [name, value])),
  ...Object.fromEntries(container.env.map(({ name, value }) => [name, value ?? ""])),
};

/** Node may be where only root can reach it. Copies it with the libraries of its own installation, and returns its path. */
function copyNode(to) {
  for (const name of ["bin", "lib"]) mkdirSync(join(to, name), { mode: 0o755 });
  const own = dirname(process.execPath);
  const { stdout } = spawnSync("ldd", [process.execPath], { encoding: "utf8" });
  for (const [, library] of (stdout ?? "").matchAll(/=> (\/\S+)/g))
    if (library.startsWith(`${own}/`)) copyFileSync(library, join(to, "lib", basename(library)));
  copyFileSync(process.execPath, join(to, "bin/node"));
  return join(to, "bin/node");
}

test("no variable of the image or the pod overrides a key of the config file", () => {
  const keys = Object.keys(parse(file.replaceAll(/^# (?=[a-z-]+: )/gm, "")));
  expect(keys).toContain("join-key");
  expect(variables).toHaveProperty("MESH_HTTP_PLAIN");
  for (const key of keys)
    expect(variables).not.toHaveProperty(`MESH_${key.toUpperCase().replaceAll("-", "_")}`);
});

test("the service lists only ready pods", () => {
  expect(kind("Service").spec.publishNotReadyAddresses).toBeFalsy();
});

test("the pod starts on an empty volume of root with secrets of root, and again after a remount", async ({
  skip,
}) => {
  skip(process.getuid?.() !== 0, "needs root, to run as another user");
  const { runAsUser: uid, runAsGroup: gid, fsGroup } = pod.securityContext;
  const root = temporaryDirectory();
  chmodSync(root, 0o711);
  const node = copyNode(root);
  const cli = pathOf("runtime/index.js");
  const canRead = spawnSync("test", ["-r", cli], { uid, gid }).status === 0;
  skip(!canRead, `needs a checkout that user ${uid} can read`);

  const [data, certs] = [join(root, "data"), join(root, "certs")];
  for (const volume of [data, certs]) {
    mkdirSync(volume);
    chownSync(volume, 0, fsGroup);
    chmodSync(volume, 0o2775);
  }
  const { cert, key } = selfSigned("mesh.example.com");
  mkdirSync(join(certs, "..data"));
  const secrets = { "tls.crt": cert, "tls.key": key, token: "t".repeat(32), seal: "s".repeat(32) };
  for (const [name, text] of Object.entries(secrets)) {
    const mode = pod.volumes.find((volume) => volume.secret).secret.defaultMode;
    writeFileSync(join(certs, "..data", name), text, { mode });
    symlinkSync(join("..data", name), join(certs, name));
  }
  const config = join(root, "mesh.yaml");
  const withTls = file.replaceAll(/^# (tls-\w+): \/certs/gm, `$1: ${certs}`);
  writeFileSync(config, withTls.replace(/^store:.*\n/m, ""));

  async function runPod(more = {}) {
    const port = await freePort();
    const env = {
      ...variables,
      MESH_DATA: data,
      MESH_HTTP_TOKEN_FILE: join(data, "http.token"),
      MESH_HTTP: `127.0.0.1:${port}`,
      MESH_HTTP_NAME: "mesh.example.com",
      MESH_SECTORS: "1",
      MESH_WORKERS: "1",
      // The copy of Node would look for this in its installation.
      OPENSSL_CONF: "/dev/null",
      ...more,
    };
    const args = container.args.map((word) => (word.endsWith("mesh.yaml") ? config : word));
    const child = spawn(node, [cli, ...args], { uid, gid, env, cwd: root });
    onTestFinished(() => child.kill("SIGKILL"));
    let said = "";
    for (const output of [child.stdout, child.stderr]) output.on("data", (text) => (said += text));
    const closed = once(child, "close");
    await until("the start", () => child.exitCode !== null || said.includes("mesh ready"), 50_000);
    expect(child.exitCode, said).toBe(null);
    const { path } = container.readinessProbe.httpGet;
    const request = {
      host: "127.0.0.1",
      port,
      path,
      ca: cert,
      headers: { host: env.MESH_HTTP_NAME },
    };
    const [response] = await once(get(request), "response");
    expect(response.resume().statusCode).toBe(200);
    child.kill("SIGTERM");
    expect((await closed)[0], said).toBe(0);
  }

  await runPod();
  // A mount that applies fsGroup again gives the group the right to read and write every file.
  execFileSync("chmod", ["-R", "ug+rwX", data]);
  await runPod();
  await runPod({
    MESH_DATA: join(data, "second"),
    MESH_HTTP_TOKEN_FILE: join(certs, "token"),
    MESH_KEYS_FILE: join(certs, "seal"),
  });
}, 180_000);
