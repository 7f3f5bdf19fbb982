// Every parameter of the command table that takes an agent, and what it does with each sort of name.
import { EventEmitter } from "node:events";
import { expect } from "vitest";
import { commandLine } from "./embedded.ts";

/** An `export` stands for the children that run it. */
export type Sort = "fixed" | "child" | "named" | "role" | "export";

interface Use {
  /** Run in order. `NAME` is the name, and `SAY` a message that the agent takes. */
  readonly lines: readonly string[];
  /** The sorts that it refuses. */
  readonly refuses: readonly Sort[];
  /** Why it fails in these meshes after it has taken the name. */
  readonly lacks?: RegExp;
}

const CHILDREN: readonly Sort[] = ["child", "export"];
const SEVERAL: readonly Sort[] = ["role", "export"];
const UNNAMED: readonly Sort[] = ["fixed", "role", ...CHILDREN];
const UNSIGNED: readonly Sort[] = ["named", "role", ...CHILDREN];
const NO_KEYS = /tokens need keys/;

function use(lines: string | string[], refuses: readonly Sort[] = [], lacks?: RegExp): Use {
  return { lines: [lines].flat(), refuses, ...(lacks && { lacks }) };
}

/** By `command parameter`. */
export const USES: Readonly<Record<string, Use>> = {
  "tell address": use(["tell NAME SAY --dry-run", "tell NAME SAY"], SEVERAL),
  "ask address": use("ask NAME SAY", SEVERAL),
  "status target": use("status NAME", ["export"]),
  "outages name": use("outages NAME", [], /only services|no services/),
  "top within": use("top --within NAME"),
  "agents within": use("agents NAME"),
  "tree address": use("tree NAME", ["export"]),
  "logs about": use("logs NAME", ["export"]),
  "inspect address": use("inspect NAME", SEVERAL),
  "browse agent": use("browse NAME", SEVERAL),
  "why agents": use("why NAME", SEVERAL),
  "tap agent": use("tap NAME", SEVERAL),
  "trace target": use("trace NAME", SEVERAL),
  "runs agent": use("runs list NAME", UNNAMED),
  "dead-letters target": use("dead-letters --target NAME", ["export"]),
  "incident target": use("incident NAME", ["export"]),
  "ask select": use("ask SAY --select NAME", CHILDREN),
  "broadcast select": use("broadcast SAY --select NAME", CHILDREN),
  "delegate to": use("delegate SAY --to NAME", ["export"]),
  "forecast select": use("forecast SAY --select NAME", CHILDREN),
  "scatter select": use("scatter SAY --select NAME --at now", CHILDREN),
  "cascade select": use("cascade SAY --select NAME --at now", CHILDREN),
  "trace within": use("trace last --within NAME", CHILDREN),
  "route target": use(
    ["route avoid NAME --dry-run", "route avoid NAME", "route allow NAME"],
    ["export"],
  ),
  "circuits target": use("circuits show NAME", ["role", ...CHILDREN]),
  "reassign agents": use("reassign NAME", SEVERAL),
  "heal target": use(["heal NAME --dry-run", "heal NAME"]),
  "restart address": use(["restart NAME --dry-run", "restart NAME"]),
  "freeze scope": use(["freeze NAME --dry-run", "freeze NAME"]),
  "thaw scope": use(["thaw NAME --dry-run", "thaw NAME"]),
  "remove name": use("remove NAME --dry-run", [], /a member's name|has no members/),
  "scale within": use("scale add 1 --within NAME", [], /a tree has the agents that it declares/),
  "export selection": use("export NAME", UNNAMED),
  "destroy selection": use("destroy NAME --dry-run", UNNAMED),
  "conflicts agent": use("conflicts --agent NAME", SEVERAL),
  "keys scope": use("keys list NAME", UNSIGNED),
  "devices device": use("devices list NAME", UNNAMED),
  "tokens subject": use("tokens grant NAME --capabilities read", UNSIGNED, NO_KEYS),
  "tokens to": use(
    "tokens narrow TOKEN --capabilities read --to NAME",
    UNSIGNED,
    /expected a token/,
  ),
  "tokens audience": use("tokens grant all --capabilities read --audience NAME", UNSIGNED, NO_KEYS),
  "evidence address": use("evidence NAME --within 1ms", UNSIGNED, /crossed a thread/),
  "kill target": use(["kill NAME --dry-run", "kill NAME"], SEVERAL),
};

/** What a refusal says that the name is. */
const REASONS: Readonly<Record<Sort, RegExp>> = {
  fixed: /is a fixed agent: .+; /,
  child: /is a child: .+; /,
  named: /is a named agent: .+; /,
  role: /is a role or a group: .+; |one agent of the role \w+: /,
  export: /is an export that children run.+; name one of /,
};

/** Runs every use with `name`, through the console of the mesh in `dataDir`. */
export async function expectEachUse(dataDir: string, name: string, sort: Sort): Promise<void> {
  for (const { lines, refuses, lacks } of Object.values(USES))
    for (const template of lines) {
      const line = template.replace("NAME", name).replace("SAY", sort === "named" ? "read" : "1");
      const signals = new EventEmitter();
      const onNotice = (notice: string) => notice.includes("tapping") && signals.emit("SIGINT");

      const { code, stdout, stderr } = await commandLine(dataDir, line, { signals, onNotice });
      const text = stderr + stdout;
      if (refuses.includes(sort)) {
        expect.soft(text, line).toMatch(REASONS[sort]);
        expect.soft(code, line).not.toBe(0);
      } else if (!lacks?.test(text)) expect.soft(code === 0 ? "" : text, line).toBe("");
    }
}
