// Twenty containers on a real Docker engine, watched by mesh-30k.service: each must get the state, alert and restart of its fault.
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { pause } from "../support/waiting.ts";
import { type MachineStep, MachineUnit, pageLines } from "./machine-unit.ts";
import { MAX_WAIT_MS, type VirtualMachine } from "./virtual-machine.ts";

const TOKEN = "the-token-of-this-emulated-machine-only";
const SECRET = "hunter2-of-the-container";

/** An emulated core can keep a worker waiting for longer than the watchdog's default. */
const CONFIG = `http: 127.0.0.1:3000
http-token-file: /opt/mesh/token
watchdog: 2m
alerts:
  - { url: { env: WEBHOOK }, format: text }
remote-kinds:
  container:
    docker: { restart: true }
`;

const WEBHOOK = `require("http").createServer(async (request, response) => {
  require("fs").appendFileSync("/root/alerts", Buffer.concat(await request.toArray()) + "\\n");
  response.end();
}).listen(3001, "127.0.0.1");`;

/** Signals that bypass Docker make the process fail, finish, or use up its memory. */
const PROGRAM = `[ -e /flags/$NAME.crashes ] && exit 1
touch /flags/$NAME
trap 'exit $STOP_CODE' TERM
trap 'exit 3' USR1
trap 'exit 0' USR2
trap 'x=x; while :; do x=$x$x; done' ALRM
sleep 9999999 & wait`;

function container(name: string, options: object = {}): [string, object] {
  const environment = { NAME: name, STOP_CODE: name === "stopped" ? 1 : 143, PASSWORD: SECRET };
  const common = {
    image: "box",
    container_name: name,
    network_mode: "host",
    volumes: ["./flags:/flags"],
  };
  return [name, { ...common, environment, command: ["sh", "/flags/program"], ...options }];
}

function checked(file: string, options: object = {}): object {
  const test = `test -e /flags/${file} || { echo ${file} is broken; exit 1; }`;
  return {
    restart: "unless-stopped",
    healthcheck: { test, interval: "1m", timeout: "2m", retries: 1, ...options },
  };
}

const WITHOUT_POLICY = Array.from({ length: 7 }, (_, i) => `spare-${i}`);
const SERVICES = Object.fromEntries([
  ...["plain-1", "plain-2"].map((name) => container(name, { restart: "unless-stopped" })),
  ...WITHOUT_POLICY.map((name) => container(name)),
  container(
    "healthy",
    checked("healthy", { interval: "1h", start_period: "1h", start_interval: "20s" }),
  ),
  ...["sick", "paused"].map((name) => container(name, checked(name))),
  container("booting", checked("nothing", { start_period: "24h", start_interval: "10m" })),
  container("greedy", { mem_limit: "16m" }),
  container("looping", { restart: "always" }),
  ...["crashing", "stopped", "killed", "finished"].map((name) => container(name)),
  container("created", { profiles: ["later"] }),
]);

/** Adds the settings, the webhook and the Compose project to the files of `installProjects`. */
export function addContainerFiles(directory: string): void {
  const write = (path: string, text: string): void => {
    const file = join(directory, "files", path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text);
  };
  // An engine that gives up its shutdown, by default after 15 s, cannot start its containers again.
  write("etc/docker/daemon.json", JSON.stringify({ "shutdown-timeout": 280 }));
  write("etc/systemd/system/docker.service.d/slow.conf", "[Service]\nTimeoutStopSec=290\n");
  write("root/fleet/mesh.yaml", CONFIG);
  write("root/fleet/token", TOKEN);
  write("root/compose.yaml", JSON.stringify({ services: SERVICES }));
  write("root/program", PROGRAM);
  write("root/webhook.js", WEBHOOK);
  write("etc/mesh-30k.env", "WEBHOOK=http://127.0.0.1:3001\n");
  write(
    "etc/systemd/system/webhook.service",
    "[Service]\nExecStart=/usr/bin/node /root/webhook.js\n[Install]\nWantedBy=multi-user.target\n",
  );
}

/** Repeats `read` until it returns `expected`, and otherwise fails with the difference. */
async function becomes(read: () => Promise<unknown>, expected: unknown): Promise<void> {
  const endMs = performance.now() + 2 * MAX_WAIT_MS;
  for (;;) {
    const seen = await read().catch((error: Error) => error.message);
    if (isDeepStrictEqual(seen, expected) || performance.now() > endMs)
      return assert.deepEqual(seen, expected);
    await pause(5000);
  }
}

export function containerSteps(machine: VirtualMachine): MachineStep[] {
  const unit = new MachineUnit(machine, "mesh-30k", "mesh");
  const states = Object.fromEntries(Object.keys(SERVICES).map((name) => [name, "up"]));
  const alerts: string[] = [];

  // Over HTTP, because each start of the command line takes a minute here.
  const ask = async (command: string, args: object = {}) => {
    const response = await fetch(`http://127.0.0.1:${machine.appPort}/v1/commands/${command}`, {
      method: "POST",
      headers: { authorization: `Bearer ${TOKEN}`, "content-type": "application/json" },
      body: JSON.stringify(args),
    });
    const text = await response.text();
    assert(response.ok && !text.includes(SECRET), text);
    return JSON.parse(text);
  };
  const listed = async () => {
    const agents = await ask("agents", { worst: true, limit: 100 });
    return Object.fromEntries(
      agents.map(({ agentId, downReason = "up" }) => [agentId.split(":")[1], downReason]),
    );
  };
  const alerted = async () => {
    const text = await machine.type("cat alerts");
    const heads = [...text.matchAll(/^(\w+): (?:container:)?([\w*-]+)/gm)].map(
      ([, state, name]) => `${state} ${name}`,
    );
    // A busy machine alerts of its mode, which is no matter of this proof.
    return heads.filter((head) => !head.endsWith(" mesh")).sort();
  };
  /** Waits for these changes, and checks that there are no others. */
  const expect = async (changes: Record<string, string>, ...newAlerts: string[]) => {
    await becomes(listed, Object.assign(states, changes));
    alerts.push(...newAlerts);
    await becomes(alerted, alerts.sort());
  };
  const signal = (name: string, which: string): string =>
    `kill -${which} $(docker inspect -f '{{.State.Pid}}' ${name})`;
  const outagesOf = async (name: string) => (await ask("outages", { name })).outages;
  /** Longer than `startup`, after which a wrong restart or alert would come. */
  const staysSo = () => pause(75_000).then(() => expect({}));

  const install = async () => {
    const [, addUser] = pageLines("sudo apt-get install");
    await machine.type(
      addUser,
      "mv /root/fleet/* /opt/mesh",
      "chown -R mesh: /opt/mesh",
      "chmod 600 /opt/mesh/token /etc/mesh-30k.env",
      "mkdir -p flags box/bin /etc/systemd/system/mesh-30k.service.d",
      "touch alerts",
      "cp program flags",
      "cp /usr/bin/busybox box/bin",
      "chroot box /bin/busybox --install -s /bin",
      "tar -C box -c . | docker import - box",
      "docker compose up -d",
      "docker compose create created",
      "printf '[Service]\\nSupplementaryGroups=docker\\nTimeoutStartSec=1800\\n' > /etc/systemd/system/mesh-30k.service.d/docker.conf",
      "systemctl enable --now webhook",
    );
    await unit.install("sudo cp /opt/mesh");
    await unit.mustRun();
    await expect({ booting: "starting", created: "stopped" });
    const version = await machine.type("docker version -f '{{.Server.Version}}'");
    return {
      count: "20 containers",
      outcome: `Docker ${version}: 18 up, 1 starting, 1 stopped; no alert`,
    };
  };

  const byRequest = async () => {
    await machine.type(
      "docker stop stopped",
      "docker kill killed",
      "docker pause paused",
      signal("finished", "USR2"),
    );
    await expect({ stopped: "stopped", killed: "stopped", paused: "stopped", finished: "stopped" });
    await machine.type("docker unpause paused");
    await expect({ paused: "up" });
    return {
      count: "4 containers",
      outcome: "listed as stopped; no alert; the paused one is up again",
    };
  };

  const unhealthy = async () => {
    await machine.type("rm flags/sick");
    await expect({}, "FIRING sick", "RESOLVED sick");
    const [{ reason, restarts }] = await outagesOf("sick");
    assert.deepEqual([reason, restarts.length], ["its health check fails: sick is broken", 1]);
    return { count: "1 container", outcome: "alerted with the check's output; restarted once" };
  };

  const unasked = async () => {
    await machine.type(
      "touch flags/looping.crashes",
      signal("crashing", "USR1"),
      signal("greedy", "ALRM"),
      signal("looping", "USR1"),
    );
    const names = ["crashing", "greedy", "looping"];
    await expect(
      Object.fromEntries(names.map((name) => [name, "unreachable"])),
      ...names.map((name) => `FIRING ${name}`),
    );
    await staysSo();
    const text = JSON.stringify(await ask("alerts"));
    for (const words of ["exited with code 3", "out of memory", "again and again"])
      assert(text.includes(words), text);
    for (const name of names) assert.deepEqual((await outagesOf(name))[0].restarts, []);
    await ask("heal", { target: "container:crashing" });
    await machine.type("rm flags/looping.crashes");
    await expect({ crashing: "up", looping: "up" }, "RESOLVED crashing", "RESOLVED looping");
    return {
      count: "3 containers",
      outcome: "one alert each, and no restart; heal starts the crashed one",
    };
  };

  const update = async () => {
    const before = await machine.type("docker inspect -f '{{.Id}}' sick");
    await machine.type("docker compose up -d --force-recreate sick");
    assert.notEqual(await machine.type("docker inspect -f '{{.Id}}' sick"), before);
    await pause(15_000).then(() => expect({}));
    assert.equal((await outagesOf("sick")).length, 1);
    return { count: "1 update", outcome: "the agent keeps its outage; no alert" };
  };

  const engineRestart = async () => {
    // The socket unit would start the engine again at the next poll.
    await machine.type("systemctl stop docker.socket docker");
    alerts.push("FIRING docker");
    await becomes(alerted, alerts.sort());
    await machine.type("systemctl start docker");
    await expect(
      Object.fromEntries(["crashing", ...WITHOUT_POLICY].map((name) => [name, "stopped"])),
      "RESOLVED docker",
    );
    return {
      count: "1 restart",
      outcome: "one alert, for the engine; those without a restart policy are listed as stopped",
    };
  };

  const reboot = async () => {
    await unit.reboot();
    await expect({});
    await staysSo();
    assert.match(JSON.stringify(await ask("alerts")), /container:greedy/);
    assert.equal(
      (await machine.attempt(`grep -rl ${SECRET} /var/lib/mesh-30k /var/log/journal alerts`)).text,
      "",
    );
    return {
      count: "1 reboot",
      outcome: `no new alert, and the open one stays; ${await unit.usage()}`,
    };
  };

  return [
    ["containers: running, starting and created", install],
    ["containers: stopped, killed, paused and finished", byRequest],
    ["containers: unhealthy", unhealthy],
    ["containers: an error, out of memory and a loop", unasked],
    ["containers: compose up replaces one", update],
    ["containers: the engine restarts", engineRestart],
    ["containers: reboot", reboot],
  ];
}
