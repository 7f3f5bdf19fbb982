// Sentences that must be understood whatever the training data. Held-out sentences are in
// test/console/phrasings.slow.test.ts.
import { assert, describe, test } from "vitest";
import { COMMANDS } from "../cli/commands.ts";
import { understand } from "./understand.ts";

type Meaning = readonly [command: string, args?: Readonly<Record<string, unknown>>];

const PHRASES: readonly (readonly [sentence: string, ...Meaning])[] = [
  ["What's happening in sector 7?", "status", { target: "sector-7" }],
  ["how is the mesh doing", "status", {}],
  ["is everything ok?", "status", {}],
  ["status", "status"],
  ["status of cluster 7-4", "status", { target: "sector-7/cluster-4" }],
  ["Hey, how are things in the third sector?", "status", { target: "sector-3" }],
  ["give me an overview", "status"],
  ["how many agents are up?", "status"],
  ["is sector 12 down?", "status", { target: "sector-12" }],
  ["any problems in sector 5?", "status", { target: "sector-5" }],
  [
    "show me agent 12 of cluster 4 in sector 7",
    "inspect",
    { address: "sector-7/cluster-4/agent-12" },
  ],
  ["how is agent 7-4-12?", "inspect"],
  ["inspect sector 3", "inspect", { address: "sector-3" }],
  ["which agents are slow?", "agents", { slow: true }],
  ["show me the 10 slowest agents in sector 7", "agents"],
  ["which sector is slowest at the moment", "top", { per: "sector" }],
  ["which sector has the most queued messages", "top", { per: "sector", sort: "queue" }],
  ["show me the slowest sector", "top", { per: "sector" }],
  ["what's the slowest cluster in sector 31", "top", { per: "cluster", within: "sector-31" }],
  ["list offline agents", "agents", { state: "offline" }],
  ["which raspberry pis are slow", "agents"],
  ["list all gpu agents", "agents", { class: "CLASS_D_GPU" }],
  ["who can summarise?", "agents", { capability: "summarise" }],
  ["are there any quarantined agents?", "agents", { state: "quarantined" }],
  ["how many agents are offline in sector 9", "agents"],
  ["is the mesh frozen?", "status"],
  [
    "give agent 3 of cluster 2 in sector 1 a token for 'refund' in sector 4 for 5 minutes",
    "tokens",
    {
      action: "grant",
      subject: "sector-1/cluster-2/agent-3",
      capabilities: ["refund"],
      audience: "sector-4",
      ttl: 300_000,
    },
  ],
  ["issue a token for 'refund' to agent 1-1-1", "tokens"],
  [
    "let me read the data of conflict-k4m9x2 that is in quarantine",
    "quarantine",
    { action: "show", id: "conflict-k4m9x2" },
  ],
  ["restart agent 5 of cluster 1 in sector 2", "restart"],
  ["reboot sector 9", "restart"],
  ["kill worker 1", "kill", { target: "worker-1" }],
  ["terminate agent 7-4-12", "kill"],
  ["route around cluster 7-4", "route", { action: "avoid", target: "sector-7/cluster-4" }],
  ["avoid sector 3", "route"],
  ["stop sending traffic to agent 7-4-12", "route"],
  ["do not send anything to sector 4", "route"],
  ["take sector 8 out of rotation", "route"],
  ["put sector 8 back into rotation", "route"],
  ["allow traffic to sector 3 again", "route"],
  ["stop avoiding cluster 7-4", "route"],
  ["who are we avoiding?", "route", {}],
  ["run a wave cascade", "cascade", { strategy: "wave" }],
  ["cascade sync to everyone in 500 ms", "cascade"],
  ["get everyone ready in two seconds", "scatter"],
  ["run a cascade fifty times", "cascade", { count: 50 }],
  ["do a priority first cascade", "cascade", { strategy: "priority-first" }],
  ["sync the mesh in half a second", "cascade"],
  ["scatter a sync to the GPU agents in 300ms", "scatter"],
  ["have all edge agents ready in 1 second", "scatter"],
  ['broadcast "Market closed early today"', "broadcast"],
  ["tell everyone the market closed early", "broadcast"],
  ["announce: maintenance at noon", "broadcast"],
  ["let everyone know that lunch is ready", "broadcast"],
  ["ask 10 agents what their context hash is", "ask"],
  ['ask ten GPU agents "what is your context hash?"', "ask"],
  ["ask agent 3 of cluster 2 in sector 1 how it is", "ask"],
  [
    'delegate "Analyze Q3 financial data" to the GPU agents',
    "delegate",
    { task: "Analyze Q3 financial data", to: "CLASS_D_GPU" },
  ],
  ["assign the task summarise this report to the best agent", "delegate"],
  ['give "render frame 7" to whoever is free', "delegate"],
  ["show kpis", "kpis"],
  ["how accurate are our predictions?", "kpis"],
  ["are we meeting our targets?", "kpis"],
  ["hourly kpis", "kpis", { by: "hour" }],
  ["what's the success rate?", "kpis"],
  ["show dead letters", "dead-letters", {}],
  ["what could not be delivered?", "dead-letters"],
  ["replay dead letter 17", "dead-letters", { action: "replay", id: 17 }],
  ["how many dead letters are there", "dead-letters", { action: "summary" }],
  ["how many agents would be ready in 500ms?", "forecast"],
  ["forecast a cascade in 2 seconds", "forecast"],
  ["when could everyone be ready?", "forecast"],
  ["show the tree", "tree"],
  ["top", "top"],
  ["watch the mesh", "top"],
  ["tree of sector 7", "tree"],
  ["help", "help"],
  ["what can you do?", "help"],
  ["help cascade", "help", { command: "cascade" }],
  ["how do I kill an agent?", "help", { command: "kill" }],
  ["which version is this?", "version"],
  ["cascade --strategy wave --count 50", "cascade"],
  ["status sector-7", "status"],
  ['tell sector-1/cluster-1/agent-1 {"a":1}', "tell"],
];

/** Input that must run nothing: questions about a command, negations, doubts, and nonsense. */
const NOT_UNDERSTOOD = [
  "should I restart sector 7?",
  "was sector 7 restarted?",
  "don't kill worker 1",
  "never restart sector 7",
  "do not broadcast hello",
  "restart sector 7 unless it is healthy",
  "if sector 7 is slow restart it",
  "restart or maybe not",
  "kill everybody except sector 3",
  'announce "lunch is ready" to my husband',
  'send "lunch" to sector 7 unless it is late',
  "make me a sandwich",
  "delete the internet",
  "colourless green ideas sleep furiously",
  "",
  "?",
  "   ",
  "x".repeat(5000),
];

describe("is understood", () => {
  for (const [sentence, command, args] of PHRASES) {
    test(sentence, () => {
      const meaning = understand(sentence, COMMANDS);
      assert.isTrue(meaning.understood, `nearest: ${meaning.nearest.join(", ")}`);
      assert.equal(meaning.command, command);
      if (args !== undefined) assert.deepEqual(meaning.arguments, args);
      assert.deepEqual(meaning.nearest, []);
    });
  }
});

describe("is not understood, so nothing runs", () => {
  for (const sentence of NOT_UNDERSTOOD) {
    test(JSON.stringify(sentence.slice(0, 60)), () => {
      const meaning = understand(sentence, COMMANDS);
      assert.isFalse(meaning.understood, `${meaning.command} ${JSON.stringify(meaning.arguments)}`);
      assert.isFalse(meaning.changes);
      assert.isAtMost(meaning.nearest.length, 3);
    });
  }
});

describe("says whether it would change the mesh", () => {
  for (const [sentence, changes] of [
    ["what is happening in sector 7?", false],
    ["who are we avoiding?", false],
    ["avoid sector 7", true],
    ["show dead letters", false],
    ["replay dead letter 3", true],
    ["restart agent 7-4-12", true],
    ["restart sector-7 --dry-run", false],
  ] as const) {
    test(sentence, () => assert.equal(understand(sentence, COMMANDS).changes, changes));
  }
});

describe("a typo is corrected", () => {
  for (const [sentence, command] of [
    ["show me the staus of sectr 7", "status"],
    ["which breakres are open", "circuits"],
    ["restrat sector 7", "restart"],
    ["freze sector 7", "freeze"],
    ["list the dead lettres", "dead-letters"],
  ] as const) {
    test(sentence, () => assert.equal(understand(sentence, COMMANDS).command, command));
  }

  for (const sentence of ["breeze sector 7", "smart sector 7", "rest sector 7", "fill worker 1"]) {
    test(`"${sentence}" is a different word, not a command`, () =>
      assert.isFalse(understand(sentence, COMMANDS).changes));
  }
});

describe("a question about a command shows its blast radius", () => {
  for (const [sentence, command] of [
    ["what would happen if I restarted sector 7?", "restart"],
    ["how many agents would freezing sector 7 affect?", "freeze"],
    ["who would be affected by killing worker 1", "kill"],
  ] as const) {
    test(sentence, () => {
      const { command: found, arguments: args, changes } = understand(sentence, COMMANDS);
      assert.equal(found, command);
      assert.isTrue(args.dryRun);
      assert.isFalse(changes);
    });
  }
});

describe("a command with an extra word", () => {
  for (const more of [
    "unless it is well",
    "tomorrow",
    "for ten minutes",
    "or sector 8",
    "twice",
    "banana",
  ]) {
    test(`is not a command: ${more}`, () =>
      assert.isFalse(understand(`restart sector 7 ${more}`, COMMANDS).changes));
  }

  test("is accepted when the extra word is a courtesy or a reason", () => {
    for (const sentence of [
      "hey mesh, would you be so kind as to restart sector 7 right away please",
      "restart sector 7 because it hangs",
      "restart sector 7, it has been slow for ten minutes",
    ]) {
      const { command, arguments: args } = understand(sentence, COMMANDS);
      assert.equal(command, "restart");
      assert.deepEqual(args, { address: "sector-7" });
    }
    assert.equal(
      understand("avoid sector 7 because it overheats", COMMANDS).arguments.reason,
      "it overheats",
    );
    assert.isFalse(understand("restart sector 7 because it hangs, but not now", COMMANDS).changes);
  });
});

/** Grouped by the qualifier that no command can express. Dropping it would do something other than what was asked. */
const MORE_THAN_A_COMMAND: Readonly<Record<string, readonly string[]>> = {
  "what is left out": [
    "freeze everything other than sector 9",
    "pause everything. Sector 9 must keep running.",
    "log everybody out except alice",
    "run a cascade, skip the people",
    'delegate "x", but not to a gpu',
  ],
  "a part": [
    "freeze the gpu agents",
    "heal half of the mesh",
    "restart one agent in sector 7",
    "put sector 4 in emergency mode",
    "add 30 gpu agents",
    "tell half the agents to stop",
  ],
  "a total": [
    "scale down to 20000 agents",
    "get us to 30500 agents",
    "shrink sector 4 to 200 agents",
  ],
  "more than one": [
    "cascade to sector 4 and 5",
    "freeze sector 4-6",
    "restart sectors 7-9",
    "kill worker 1, 2",
    "invite alice, bob and carol",
    "tell agents 1-1-1 and 1-1-2 hello",
    "run a cascade on 100 agents",
  ],
  "an end": ["abort the running cascade", "delete dead letter 5", "call off the sync"],
  "what happened": ["the cascade failed", "sector 7 keeps restarting", "undo failed"],
  "fewer rights": ["remove alice's admin rights", "invite frank, not as admin"],
  "a time": [
    "freeze sector 4 tonight",
    "run a cascade at 14:00",
    "run a cascade every minute",
    "restart sector 7 in a while",
    'broadcast "hello" at noon',
  ],
};

describe("no part of a sentence is dropped when it would change the mesh", () => {
  for (const [more, sentences] of Object.entries(MORE_THAN_A_COMMAND))
    for (const sentence of sentences)
      test(`${more}: ${sentence}`, () => {
        const { command, arguments: args, changes } = understand(sentence, COMMANDS);
        assert.isFalse(changes, `${command} ${JSON.stringify(args)}`);
      });

  test("and the nearest commands are offered", () => {
    assert.include(understand("freeze sector 4 tonight", COMMANDS).nearest, "freeze sector-4");
  });

  for (const [sentence, line] of [
    ["freeze everything in sector 9", "freeze sector-9"],
    ["sector 7 keeps crashing, restart it", "restart sector-7"],
    ["scale down by 300 agents", "scale remove 300"],
    ["run a cascade 20 times", "cascade --count 20"],
    ["send hello to everyone in sector 4", "broadcast hello --select sector-4"],
    ["tell everyone that the cascade failed", 'broadcast "the cascade failed"'],
    ["invite alice as a viewer", "operators invite alice --role observe"],
    ["leave emergency mode", "mode auto"],
    ["why is sector 7 slow", "status sector-7"],
  ])
    test(`a qualifier that the command supports is passed on: ${sentence}`, () => {
      const { command, arguments: args } = understand(sentence, COMMANDS);
      const typed = understand(line, COMMANDS);
      assert.deepEqual([command, args], [typed.command, typed.arguments]);
    });
});

describe("remarks around a command are ignored", () => {
  for (const [sentence, line] of [
    ["take a backup before we touch anything", "backup"],
    ["the network guys are done, close the breaker of sector 45", "circuits reset sector-45"],
    ["worker 3 looks wedged, sort it out", "heal worker-3"],
    ["sector 20 is clean again. Reset its breaker!", "circuits reset sector-20"],
    ["freeze sector 66 while I look at the disks", "freeze sector-66"],
    ["we need 500 more agents for the Christmas rush", "scale add 500"],
    ["the cooling is back, tell sector 14 to resume", "broadcast resume --select sector-14"],
  ]) {
    test(sentence, () => {
      const { command, arguments: args } = understand(sentence, COMMANDS);
      const typed = understand(line, COMMANDS);
      assert.deepEqual([command, args], [typed.command, typed.arguments]);
    });
  }

  test("the reason is recorded if the command accepts one", () => {
    const { arguments: args } = understand(
      "trip the breaker of sector 45, reason: cooling failed",
      COMMANDS,
    );
    assert.equal(args.reason, "cooling failed");
  });

  for (const sentence of [
    "restart sector 7 while it is idle",
    "restart sector 7 as soon as the vendor is here",
    "restart sector 7 after the meeting",
    "restart sector 7 until it works",
    "restart sector 7, said the manual",
    "the vendor is here, should we freeze sector 7?",
    "I restarted sector 12, it was hanging",
  ]) {
    test(`conditions, other times, hearsay and further qualifiers are not ignored: ${sentence}`, () =>
      assert.isFalse(understand(sentence, COMMANDS).changes));
  }
});

test("a method call that the mesh suggests maps to the same command and scope", () => {
  const { command, arguments: args } = understand('mesh.thaw("sector-7")', COMMANDS);
  assert.deepEqual([command, args], ["thaw", { scope: "sector-7" }]);
  assert.deepEqual(understand("mesh.thaw()", COMMANDS).arguments, {});
});

test("a question is not a command, but a request is", () => {
  assert.isFalse(understand("restart sector 7?", COMMANDS).changes);
  assert.isTrue(understand("could you restart sector 7?", COMMANDS).changes);
});

test("a request for repeated output becomes a watch", () => {
  const { command, arguments: args } = understand("show me the kpis every 10 seconds", COMMANDS);
  assert.equal(command, "watch");
  assert.deepEqual(args, { line: "kpis", every: 10_000 });
});

test("offers the nearest commands, with the scope that was named", () => {
  const { nearest } = understand("sector 7 ought to be restarted when you find the time", COMMANDS);
  assert.include(nearest, "restart sector-7");
});

test.each([
  ["Why did worker 7 crash?", { about: "worker-7" }],
  ["what made worker-5 die last night", { about: "worker-5" }],
  ["has a worker crashed lately?", {}],
  ["why do workers crash", {}],
])("a question about a worker's crash reads the log: %s", (sentence, args) => {
  const meaning = understand(sentence, COMMANDS);
  assert.equal(meaning.command, "logs");
  assert.include(meaning.arguments, args);
});

test("every sentence is parsed in bounded time, whatever it contains", () => {
  // Patterns with optional parts are the worst case for the parser.
  for (const word of [
    "all ",
    "how is ",
    "agents ",
    "sector 7 ",
    "and ",
    "show me ",
    '"',
    "1 ",
    "not ",
    "5 times again and again ",
    "statsu every ",
    "90% quorum ",
  ]) {
    assert.isBoolean(understand(word.repeat(Math.floor(1000 / word.length)), COMMANDS).understood);
  }
});
