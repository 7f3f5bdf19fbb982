// Checks deploy/ and docs/mesh-30k.service as far as possible without the target clusters: the files are well-formed,
// everything they refer to exists, and mesh-30k accepts the arguments and settings they pass.
import { spawn, spawnSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { createServer, type RequestListener, type Server } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, assert, describe, test } from "vitest";
import { parseAllDocuments } from "yaml";
import { STORE_PASSWORD } from "../../base/platform/databases/store-plan.ts";
import { COMMANDS } from "../../console/cli/commands.ts";
import { readConfig } from "../../console/cli/start/config.ts";
import { flagOf, SETTINGS, variableOf } from "../../console/command/settings.ts";
import { openapiOf } from "../../console/http/openapi.ts";
import { selfSigned } from "../support/certificate.ts";
import { testWith } from "../support/programs.ts";
import { blocksOf, consoleOf, PAGES } from "../support/snippets.ts";
import { Terminal } from "../support/terminal.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const folder = mkdtempSync(join(tmpdir(), "mesh-deploy-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");
// biome-ignore lint/suspicious/noExplicitAny: documents of others' schemas, of which the tests ask what they need
type Any = any;

function yaml(path: string): Any[] {
  return parseAllDocuments(read(path), { merge: true }).map((document) => {
    assert.isEmpty(document.errors, path);
    assert.isEmpty(document.warnings, path);
    return document.toJS();
  });
}

/** Environment variables that are not settings. */
const OTHER_VARIABLES = [
  STORE_PASSWORD,
  "MESH_JOIN_PASSWORD",
  "MESH_KEYS_PASSPHRASE",
  "MESH_KEYS_FILE",
  "MESH_CONFIG",
];
const KEYS = Object.keys(SETTINGS);
const VARIABLES = new Set([...KEYS.map(variableOf), ...OTHER_VARIABLES]);
const PATHS = Object.keys((openapiOf([]) as { paths: object }).paths);

/** Fails unless mesh-30k has this command with these flags. */
function mustBeWords([name, ...words]: readonly string[]): void {
  const command = COMMANDS.find((one) => one.name === name);
  assert.isDefined(command, `no command ${name}`);
  const flags = words.filter((word) => word.startsWith("--")).map((word) => word.slice(2));
  const known = [...Object.keys(command?.parameters ?? {}).map(flagOf), "json", "help"];
  for (const flag of flags) assert.include(known, flag.split("=")[0], name);
}

function mustBeVariables(names: readonly string[]): void {
  for (const name of names.filter((one) => one.startsWith("MESH_")))
    assert.isTrue(VARIABLES.has(name), name);
}

describe("the image", () => {
  interface Instruction {
    readonly word: string;
    readonly rest: string;
    readonly stage: number;
  }

  function instructions(): Instruction[] {
    const joined = read("deploy/Dockerfile")
      .replace(/^\s*#.*\n/gm, "")
      .replace(/\\\n\s*/g, " ");
    let stage = -1;
    return joined
      .split("\n")
      .filter(Boolean)
      .map((line) => {
        const [, word, rest] = /^([A-Z]+) (.+)$/.exec(line) as unknown as string[];
        if (word === "FROM") stage++;
        return { word, rest, stage };
      });
  }

  const all = instructions();
  const last = all.filter(({ stage }) => stage === all[all.length - 1].stage);
  const of = (word: string): string[] =>
    last.filter((one) => one.word === word).map(({ rest }) => rest);
  const ignored = read("deploy/Dockerfile.dockerignore").split("\n").filter(Boolean);

  test("uses only valid Docker instructions, and pins each base image to a release line", () => {
    const known =
      "FROM WORKDIR COPY RUN ENV USER VOLUME EXPOSE STOPSIGNAL HEALTHCHECK ENTRYPOINT CMD".split(
        " ",
      );
    for (const { word } of all) assert.include(known, word);
    const bases = all.filter(({ word }) => word === "FROM");
    assert.lengthOf(bases, 3);
    for (const { rest } of bases) assert.match(rest, /node:2\d-bookworm-slim( AS \w+)?$/);
    const engines = JSON.parse(read("package.json")).engines.node as string;
    assert.isAtLeast(
      Number(/node:(\d+)/.exec(bases[2].rest)?.[1]),
      Number(/\d+/.exec(engines)?.[0]),
    );
  });

  test("copies only files that exist and are in the build context", () => {
    const stages = all.flatMap(({ word, rest }) =>
      word === "FROM" ? (/ AS (\w+)$/.exec(rest)?.[1] ?? []) : [],
    );
    for (const { rest } of all.filter(({ word }) => word === "COPY")) {
      const from = /^--from=(\w+) /.exec(rest)?.[1];
      if (from !== undefined) assert.include(stages, from);
      const sources = rest
        .replace(/^--from=\w+ /, "")
        .split(" ")
        .slice(0, -1);
      for (const source of sources) {
        const path = source.replace(/^\/(src|app)\//, "");
        // Created by the earlier steps.
        if (path === "dist" || path.endsWith("node_modules")) continue;
        assert.isTrue(existsSync(join(ROOT, path)), source);
        if (path !== ".") assert.notInclude(ignored, path.split("/")[0], source);
      }
    }
    for (const path of [
      "cli",
      "console",
      "runtime",
      "dashboard",
      "scripts",
      "tsconfig.build.json",
      "examples",
    ])
      assert.notInclude(ignored, path);
  });

  test("has every package that a mesh-30k option needs, at the version tested here", () => {
    const { devDependencies, peerDependencies } = JSON.parse(read("package.json"));
    const added = all.flatMap(({ rest }) => [...rest.matchAll(/((?:@[\w-]+\/)?[\w-]+)@([\d.]+)/g)]);
    for (const [, name, version] of added) assert.equal(version, devDependencies[name], name);
    // Users install the SDKs for telemetry and for chats themselves, and React belongs to their pages.
    const needed = Object.keys(peerDependencies).filter(
      (name) => !/^(@opentelemetry|ai$|react$)/.test(name),
    );
    assert.sameMembers(
      added.map(([, name]) => name),
      needed,
    );
  });

  test("an agent mounted at any path can resolve mesh-30k", () => {
    const image = mkdtempSync(join(folder, "image-"));
    mkdirSync(join(image, "node_modules"));
    mkdirSync(join(image, "agents"));
    const link = /ln -s \/app (\/node_modules\/\S+)/.exec(of("RUN").join(" "))?.[1] as string;
    symlinkSync(ROOT, join(image, link));
    const agent = join(image, "agents", "my-agent.mjs");
    writeFileSync(agent, 'import { ready } from "mesh-30k"; ready(1);');
    const ran = spawnSync(process.execPath, [agent], { encoding: "utf8" });
    assert.equal(ran.status, 0, ran.stderr);
  });

  test("runs mesh-30k as non-root with valid settings, and mesh-30k receives SIGTERM directly", () => {
    assert.deepEqual(of("USER"), ["1000:1000"]);
    assert.deepEqual(of("STOPSIGNAL"), ["SIGTERM"]);
    const [entry, command] = [of("ENTRYPOINT"), of("CMD")].map(([json]) => JSON.parse(json));
    assert.deepEqual(entry, ["node", "/app/runtime/index.js"]);
    mustBeWords(command);
    const variables = of("ENV").flatMap((rest) =>
      [...rest.matchAll(/(\w+)=/g)].map(([, name]) => name),
    );
    mustBeVariables(variables);
    const env = Object.fromEntries(
      of("ENV").flatMap((rest) =>
        rest
          .trim()
          .split(/\s+/)
          .map((pair) => pair.split("=")),
      ),
    );
    const { settings } = readConfig({ flags: {}, env, cwd: folder });
    assert.equal(settings.data, of("VOLUME")[0]);
    assert.equal(String((settings.http as { port: number }).port), of("EXPOSE")[0]);
    assert.isTrue(settings.httpTokenFile?.startsWith(`${settings.data}/`));
  });

  test.each([
    { speaks: "HTTP", env: {}, serve: (answer: RequestListener): Server => createServer(answer) },
    {
      speaks: "TLS",
      env: { MESH_TLS_CERT: "/certs/mesh.pem" },
      serve: (answer: RequestListener): Server => createTlsServer(selfSigned("localhost"), answer),
    },
  ])(
    "its health check distinguishes a mesh that responds over $speaks from one that does not",
    async ({ env, serve }) => {
      const [, json] = /CMD (\[.*\])$/.exec(of("HEALTHCHECK")[0]) as unknown as string[];
      const [program, ...args] = JSON.parse(json) as string[];
      assert.equal(program, "node");
      let status = 200;
      let asked = "";
      const server = serve((request, response) => {
        asked = String(request.url);
        response.writeHead(status).end("{}");
      });
      await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
      const { port } = server.address() as { port: number };
      const check = (): Promise<number | null> =>
        new Promise((resolve) => {
          const changed = args.map((arg) => arg.replace("port: 7300", `port: ${port}`));
          const options = { stdio: "ignore", env: { ...process.env, ...env } } as const;
          spawn(process.execPath, changed, options).on("exit", resolve);
        });
      assert.equal(await check(), 0);
      assert.include(PATHS, asked);
      status = 503;
      assert.equal(await check(), 1);
      await new Promise((resolve) => server.close(resolve));
      assert.equal(await check(), 1);
    },
  );
});

/** The variables after Compose's interpolation of `${A:-b}`, `${A:+b}` and `${A:?c}`. */
function environmentOf(given: Record<string, unknown>, joined: string): Record<string, string> {
  const file = join(folder, "any.pem");
  writeFileSync(file, "");
  return Object.fromEntries(
    Object.entries(given).map(([name, value]) => {
      const [, kind, other] = /^\$\{\w+:([-+?])(.*)\}$/.exec(String(value)) ?? [];
      if (kind === undefined) return [name, String(value)];
      const filled = kind === "?" ? "secret" : kind === "-" ? joined : joined && other;
      return [name, filled.startsWith("/certs/") ? file : filled];
    }),
  );
}

describe("the compose file", () => {
  const [compose] = yaml("deploy/compose.yaml");
  const services = Object.entries(compose.services as Record<string, Any>);

  test("refers only to existing services, volumes, files and mesh-30k settings", () => {
    const { mesh } = compose.services;
    assert.isTrue(existsSync(join(ROOT, "deploy", mesh.build.context, mesh.build.dockerfile)));
    for (const [, node] of services.filter(([, { image }]) => image === mesh.image)) {
      mustBeVariables(Object.keys(node.environment));
      for (const joined of ["", "tls://nats:4222"]) {
        const { settings } = readConfig({
          flags: {},
          env: environmentOf(node.environment, joined),
          cwd: folder,
        });
        assert.equal(settings.join, joined || undefined);
        assert.equal(settings.nodes, joined ? 2 : undefined);
        const { hostname } = new URL(String(settings.store));
        assert.include(Object.keys(compose.services), hostname);
        if (joined) assert.property(compose.services, new URL(joined).hostname);
      }
      for (const name of Object.keys(node.depends_on))
        assert.isDefined(compose.services[name].healthcheck, name);
    }
    const names = services.flatMap(([, { environment }]) => environment?.MESH_NODE ?? []);
    assert.lengthOf(new Set(names), 2);
    for (const [name, { volumes = [] }] of services) {
      for (const volume of volumes as string[]) {
        const [from] = volume.split(":");
        if (!from.startsWith(".")) assert.property(compose.volumes, from, name);
        // Docker would create a missing directory, owned by root.
        else assert.isTrue(existsSync(join(ROOT, "deploy", from)), from);
      }
    }
  });

  test("every service returns after a reboot, which on-failure does not do", () => {
    for (const file of ["deploy/compose.yaml", "deploy/compose-nodes.yaml"])
      for (const [name, { restart }] of Object.entries<Any>(yaml(file)[0].services))
        assert.equal(restart, "unless-stopped", `${file}: ${name}`);
  });

  testWith("openssl")("gets everything it requires from the guide's commands", async () => {
    const cwd = mkdtempSync(join(folder, "typed-"));
    cpSync(join(ROOT, "deploy"), join(cwd, "deploy"), { recursive: true });
    mkdirSync(join(cwd, "deploy/certs"), { recursive: true });
    await using terminal = new Terminal(cwd, { "chown -R 1000": `chown -R ${process.getuid?.()}` });
    const said = await terminal.run(
      ...consoleOf("docs/deployment.md", "docker build").typed,
      ...consoleOf("docs/deployment.md", "cd deploy").typed,
      ...consoleOf("docs/deployment.md", "chown -R 1000 certs").typed,
    );
    const env = join(cwd, "deploy/.env");
    assert.equal(statSync(env).mode & 0o777, 0o600);
    const given = [...readFileSync(env, "utf8").matchAll(/^(\w+)=[0-9a-f]{48,}$/gm)];
    const asked = read("deploy/compose.yaml").matchAll(/\$\{(\w+):\?/g);
    assert.sameMembers(
      given.map(([, name]) => name),
      [...new Set([...asked].map(([, name]) => name)), "MESH_JOIN_SECRET"],
    );
    const told = said.split("\n").filter((line) => line.startsWith("docker "));
    assert.lengthOf(told, 7);
    for (const line of told) {
      const [, container, words] = /exec (\S+) mesh-30k (.+)$/.exec(line) ?? [];
      if (words !== undefined) mustBeWords(words.split(" "));
      if (line.includes(" compose exec ")) assert.property(compose.services, container);
      const [, file] = / -f (\S+)/.exec(line) ?? [];
      if (file !== undefined) assert.isTrue(existsSync(join(ROOT, file)), file);
    }
  });

  test("contains no password, exposes no unauthenticated service to other machines, and pins every image", () => {
    for (const [name, { environment = {}, image, ports = [] }] of services) {
      for (const [variable, value] of Object.entries(environment as Record<string, string>))
        if (/PASSWORD/.test(variable)) assert.match(value, /^\$\{\w+:\?/, `${name} ${variable}`);
      if (image !== "mesh-30k") assert.match(image, /:\d/, name);
      // Only nats, which requires a certificate, is exposed.
      for (const port of ports) if (name !== "nats") assert.match(port, /^127\.0\.0\.1:/);
    }
  });

  test("its scripts are valid for the shell and the store", () => {
    const checked = spawnSync("sh", ["-n", join(ROOT, "deploy/postgres-init.sh")], {
      encoding: "utf8",
    });
    assert.equal(checked.status, 0, checked.stderr);
    const init = read("deploy/postgres-init.sh");
    const { volumes, environment } = compose.services.postgres;
    const sql = /-f (\S+\.sql)/.exec(init)?.[1];
    assert.isTrue(volumes.some((volume: string) => volume.split(":")[1] === sql));
    for (const [, name] of init.matchAll(/\$\{?([A-Z_]+)/g)) assert.property(environment, name);
    const user = new URL(compose.services.mesh.environment.MESH_STORE).username;
    assert.include(init, `ALTER ROLE ${user} LOGIN`);
  });
});

describe("the Kubernetes manifest", () => {
  const documents = yaml("deploy/kubernetes.yaml");
  const kind = (name: string): Any => documents.find((one) => one.kind === name);
  const { spec } = kind("StatefulSet");
  const pod = spec.template.spec;
  const [container] = pod.containers;

  test("its resources are consistent with each other", () => {
    for (const one of documents) {
      assert.isString(one.apiVersion);
      if (one.kind !== "Namespace")
        assert.equal(one.metadata.namespace, kind("Namespace").metadata.name);
    }
    assert.deepInclude(spec.template.metadata.labels, spec.selector.matchLabels);
    assert.deepInclude(spec.template.metadata.labels, kind("Service").spec.selector);
    assert.equal(spec.serviceName, kind("Service").metadata.name);
    // Nodes wait for each other before they are ready.
    assert.equal(spec.podManagementPolicy, "Parallel");
    const volumes = [
      ...pod.volumes,
      ...spec.volumeClaimTemplates.map(({ metadata }: Any) => metadata),
    ];
    for (const { name } of container.volumeMounts)
      assert.include(
        volumes.map((one: Any) => one.name),
        name,
      );
    const config = pod.volumes.find((one: Any) => one.configMap !== undefined);
    assert.equal(config.configMap.name, kind("ConfigMap").metadata.name);
    for (const { valueFrom } of container.env) {
      if (valueFrom?.secretKeyRef === undefined) continue;
      assert.equal(valueFrom.secretKeyRef.name, kind("Secret").metadata.name);
      assert.property(kind("Secret").stringData, valueFrom.secretKeyRef.key);
    }
    assert.deepEqual([...new Set(Object.values(kind("Secret").stringData))], ["replace-me"]);
  });

  test("passes valid settings to mesh-30k, and probes endpoints that it serves", () => {
    mustBeWords(container.args);
    mustBeVariables(container.env.map(({ name }: Any) => name));
    const file = join(folder, "mesh.yaml");
    writeFileSync(file, kind("ConfigMap").data["mesh.yaml"]);
    const ofImage = read("deploy/Dockerfile").matchAll(/^ +(MESH_\w+)=(\S+)/gm);
    const env = Object.fromEntries([...ofImage].map(([, name, value]) => [name, value]));
    const { settings } = readConfig({ flags: {}, env, cwd: folder, file });
    const { port } = settings.http as { port: number };
    assert.equal(container.ports[0].containerPort, port);
    const mounted = container.volumeMounts.map(({ mountPath }: Any) => mountPath);
    const path = container.args[container.args.indexOf("--config") + 1] as string;
    assert.isTrue(mounted.some((mount: string) => path.startsWith(`${mount}/`)));
    assert.isTrue(mounted.some((mount: string) => settings.httpTokenFile?.startsWith(`${mount}/`)));
    for (const [probe, path] of [
      ["startupProbe", "/healthz"],
      ["livenessProbe", "/healthz"],
      ["readinessProbe", "/readyz"],
    ] as const) {
      const { httpGet } = container[probe];
      assert.deepEqual(httpGet, { path, port: container.ports[0].name });
      assert.include(PATHS, httpGet.path);
    }
    // The pod is killed only after it has had time to finish its work.
    assert.isAbove(pod.terminationGracePeriodSeconds * 1000, settings.drain + 10_000);
  });

  test("limits resources and privileges", () => {
    assert.isTrue(pod.securityContext.runAsNonRoot);
    assert.deepEqual(container.securityContext.capabilities.drop, ["ALL"]);
    assert.isFalse(container.securityContext.allowPrivilegeEscalation);
    assert.isString(container.resources.limits.memory);
    assert.isString(container.resources.requests.cpu);
  });
});

describe("the systemd unit", () => {
  const test = testWith("systemd-analyze");
  const unit = read("docs/mesh-30k.service");

  /** The output of `systemd-analyze verify` for a unit, without warnings about missing manual pages. */
  function complaintsAbout(text: string): string {
    const file = join(folder, "mesh-30k.service");
    writeFileSync(file, text.replace(/^ExecStart=\S+/m, `ExecStart=${process.execPath}`));
    const verified = spawnSync("systemd-analyze", ["verify", file], { encoding: "utf8" });
    assert.equal(verified.status, 0, verified.stderr);
    return verified.stderr.replaceAll(/^.*man(?:ual)? page.*$/gm, "").trim();
  }

  test("is accepted by systemd, and passes valid settings to mesh-30k", () => {
    const [, words] = /^ExecStart=\S+ \S+runtime\/index\.js (.+)$/m.exec(
      unit,
    ) as unknown as string[];
    mustBeWords(words.split(" "));
    mustBeVariables([...unit.matchAll(/^Environment=(\w+)=/gm)].map(([, name]) => name));
    assert.equal(complaintsAbout(unit), "");
  });

  test("of an app is accepted by systemd", () => {
    assert.equal(complaintsAbout(read("docs/app.service")), "");
  });

  for (const page of PAGES) {
    for (const { line, text } of blocksOf(page).filter(({ language }) => language === "ini")) {
      test(`is accepted with the overrides from ${page}:${line}`, () => {
        const lines = text.split("\n").filter((one) => /^\w+=/.test(one));
        const keys = lines.map((one) => one.split("=")[0]);
        mustBeVariables(lines.flatMap((one) => /^Environment=(\w+)=/.exec(one)?.[1] ?? []));
        const others = unit.split("\n").filter((one) => !keys.includes(one.split("=")[0]));
        const changed = others.join("\n").replace("[Service]", `[Service]\n${lines.join("\n")}`);
        assert.equal(complaintsAbout(changed), "");
      });
    }
  }
});
