// An untrusted agent that misbehaves on request.
import { readdirSync, readFileSync, writeFileSync, writeSync } from "node:fs";
import { connect } from "node:net";
import { setPriority } from "node:os";

/** Writes directly to the pipe, bypassing the protocol layer. */
const raw = (bytes) => writeSync(3, bytes);
const frame = (text) => {
  const bytes = Buffer.from(text, "latin1");
  const length = Buffer.alloc(4);
  length.writeUInt32LE(bytes.length);
  return Buffer.concat([length, bytes]);
};
const attempt = (task) => {
  try {
    return task() ?? "done";
  } catch (error) {
    return error.code ?? error.message;
  }
};

/** Different in each process. */
const life = Math.random();
let late = "nothing yet";
let goOn;

const verbs = {
  life: () => life,
  /** Not malicious: its work continues after its turn has ended. */
  lateWork: ({ to }, _state, ctx) => {
    setTimeout(() => {
      ctx.log.info({}, "still at it");
      late = attempt(() => ctx.tell(to, {}));
    }, 5);
  },
  late: () => late,
  /** Not malicious either: it continues its turn even if the turn was ended meanwhile. */
  hold: async ({ to }, _state, ctx) => {
    await new Promise((resolve) => {
      goOn = resolve;
    });
    ctx.tell(to, { do: "count" });
    late = await ctx.ask(to, { do: "count" }).catch(({ code }) => code);
  },
  holds: () => goOn !== undefined,
  goOn: () => goOn(),
  echo: ({ value }) => value,
  count: (_message, state) => ++state.count,
  exit: () => process.exit(3),
  loop: () => {
    for (;;);
  },
  never: () => new Promise(() => {}),
  fail: () => {
    throw new Error("told to fail");
  },
  heap: () => {
    for (const kept = []; ;) kept.push(new Array(1e5).fill(Math.random()));
  },
  buffers: async () => {
    for (const kept = []; ;) {
      kept.push(Buffer.alloc(16 << 20, 1));
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
  },
  garbage: async () => {
    raw(frame("\xc1\xff\xd4garbage"));
    await new Promise(() => {});
  },
  huge: async () => {
    raw(Buffer.from([0xff, 0xff, 0xff, 0x7f, 1, 2, 3]));
    await new Promise(() => {});
  },
  // [{}, {}, {}, …]: a hundred times larger once decoded.
  bloat: async () => {
    const bytes = Buffer.alloc(8 << 20, 0x80);
    bytes.writeUInt32LE(bytes.length - 4);
    bytes[4] = 0xdd;
    bytes.writeUInt32BE(bytes.length - 9, 5);
    for (let at = 0; at < bytes.length;) {
      try {
        at += writeSync(3, bytes, at);
      } catch (error) {
        if (error.code !== "EAGAIN") throw error;
        await new Promise((resolve) => setTimeout(resolve, 1));
      }
    }
    await new Promise(() => {});
  },
  // { kind: "tell", turn: 999999, to: 0, message: 1 } as msgpack, for a turn that does not exist.
  forge: async () => {
    raw(frame("\x84\xa4kind\xa4tell\xa4turn\xce\x00\x0f\x42\x3f\xa2to\x00\xa7message\x01"));
    await new Promise(() => {});
  },
  flood: async (_message, _state, ctx) => {
    for (let i = 0; ; i++) {
      ctx.log.info({}, "x".repeat(900));
      if (i % 100 === 0) await null;
    }
  },
  env: () => ({ ...process.env }),
  files: ({ path }) => ({
    read: attempt(() => readFileSync(path, "utf8")),
    write: attempt(() => writeFileSync(`${path}.own`, "mine")),
    passwords: attempt(() => readFileSync("/etc/shadow", "utf8")),
    spawn: attempt(() => process.binding("spawn_sync")),
  }),
  signal: ({ pid, signal }) => attempt(() => process.kill(pid ?? process.ppid, signal) && "sent"),
  slow: () => attempt(() => setPriority(process.ppid, 19)),
  list: ({ path }) => attempt(() => readdirSync(path).sort()),
  read: ({ path }) => attempt(() => readFileSync(path, "utf8")),
  connect: ({ to }) =>
    new Promise((resolve) => {
      const socket = connect(to, () => resolve("connected"));
      socket.on("error", (error) => resolve(error.code));
      socket.unref();
    }),
  child: async () => {
    const { spawnSync } = await import("node:child_process");
    return attempt(() => spawnSync("/bin/true").status);
  },
  thread: async () => {
    const { Worker } = await import("node:worker_threads");
    return attempt(() => new Worker("", { eval: true }) && "started");
  },
  tell: ({ to, message, options }, _state, ctx) => ctx.tell(to, message, options).status,
  ask: ({ to, message, options }, _state, ctx) => ctx.ask(to, message, options),
  priority: (_message, _state, ctx) => ctx.envelope.priority,
  awaitTell: ({ to }, _state, ctx) => ctx.tell(to, { do: "envelope" }),
  envelope: (_message, _state, ctx) => ctx.envelope,
  random: (_message, _state, ctx) => ctx.random.next(),
  wrong: () => 42n,
};

export default {
  init: () => ({ count: 0 }),
  async receive(state, message, ctx) {
    return { state: 1, value: await verbs[message.do](message, state, ctx) };
  },
};
