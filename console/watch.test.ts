import { afterEach, assert, beforeEach, describe, test } from "vitest";
import { Host } from "../test/support/host.ts";

const host = new Host();
beforeEach(() => host.open());
afterEach(() => host.close());

describe("without a terminal", () => {
  test("frames are printed in sequence, and --times limits them", async () => {
    const { code, out } = await host.say("watch", "--every", "100ms", "--times", "3", "status");
    assert.equal(code, 0);
    assert.lengthOf(out.match(/MESH-30K STATUS/g) ?? [], 3);
  });

  test("with --json each frame is one line, as the command itself prints it", async () => {
    const { out, talk } = await host.say(
      ...["watch", "--every", "100ms", "--times", "2", "--json", "agents --slow --limit 1"],
    );
    assert.equal(talk, "");
    const lines = out.trim().split("\n");
    assert.lengthOf(lines, 2);
    const alone = await host.say("agents", "--slow", "--limit", "1", "--json");
    assert.deepEqual(JSON.parse(lines[1]), JSON.parse(alone.out));
  });

  test("each frame shows current data", async () => {
    const guest = host.guest();
    const ended = guest.run("watch", "--every", "100ms", "status");
    await guest.hears(/Mean Impedance: 127ms/);
    host.mesh.status_ = { meanImpedance: 512 };
    await guest.hears(/Mean Impedance: 512ms/);
    guest.signals.emit("SIGINT", "SIGINT");
    assert.equal(await ended, 0);
    assert.equal(guest.signals.listenerCount("SIGINT"), 0);
  });
});

test("on a terminal it redraws in place until q, and restores the terminal", async () => {
  const guest = host.guest(true);
  const ended = guest.run("watch", "status");
  await guest.hears(/Agents: 24 \/ 24/);
  guest.stdin.write("q");
  assert.equal(await ended, 0);
  assert.isTrue(guest.out.startsWith("\x1b[?1049h"));
  assert.isTrue(guest.out.endsWith("\x1b[?25h\x1b[?1049l"));
  assert.notInclude(guest.out, "\x1b[2J");
  assert.equal(guest.stdin.listenerCount("keypress"), 0);
});

test("output is limited to the height of the screen, whatever the command prints", async () => {
  const guest = host.guest(true);
  const ended = guest.run("watch", "agents");
  await guest.hears(/q quit/);
  guest.stdin.write("q");
  await ended;
  const [, frame] = guest.out.split("\x1b[H");
  assert.lengthOf(frame.split("\r\n"), 30);
});

test("a command that starts to fail is reported in the exit code", async () => {
  const { code } = await host.say("watch", "--times", "1", "--", "dead-letters", "list");
  assert.equal(code, 0);
  Object.assign(host.mesh, { conflicts: { list: async () => [] }, incidents: () => [] });
  host.mesh.status_ = { frozen: [{ scope: "all", sinceMs: 1, agents: 24, late: [] }] };
  assert.equal((await host.say("watch", "--times", "1", "health")).code, 1);
});

test("an unknown command is reported", async () => {
  const { code, talk } = await host.say("watch", "statsu");
  assert.equal(code, 2);
  assert.match(talk, /unknown command "statsu"; did you mean "status"\?/);
});

host.refuses([
  [["watch"], /<line> is missing/],
  [["watch", "restart", "sector-1"], /watch: restart changes the mesh/],
  [["watch", "top"], /watch: top already refreshes automatically/],
  [["watch", "watch", "status"], /watch: watch already refreshes automatically/],
  [["watch", "version"], /watch: version does not report on a running mesh/],
  [["watch", "--every", "1ms", "status"], /every: expected/],
]);
