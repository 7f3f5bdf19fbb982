/** The projects that `init` can write. */

/** A project's files and commands. Paths are under `examples/`. */
export interface Starter {
  /** The code. `init` refuses a directory that has one of these files. */
  readonly sources: readonly string[];
  /** Files that are written unless the directory has them. */
  readonly optional: readonly string[];
  readonly scripts: Readonly<Record<string, string>>;
  /** Besides mesh-30k. */
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
  /** The commands that test and run it. They must also work with a package.json that lacks `scripts`. */
  readonly firstCommands: readonly string[];
}

const inDirectory = (directory: string, names: readonly string[]): string[] =>
  names.map((name) => `${directory}/${name}`);

/** `init`: lamps, in JavaScript, without other packages. */
export const PLAIN: Starter = {
  sources: inDirectory("starter", [
    "kinds.js",
    "kinds.test.js",
    "server.js",
    "env.js",
    "index.html",
  ]),
  optional: ["starter/Dockerfile", "starter/AGENTS.md"],
  scripts: { start: "node server.js", dev: "node --watch server.js", test: "node --test" },
  firstCommands: ["node --test", "node --watch server.js"],
};

const TYPESCRIPT_SCRIPTS = {
  start: "node --enable-source-maps dist/server.js",
  dev: "node --watch server.ts",
  test: "node --test *.test.ts",
  typecheck: "tsc --noEmit",
  build: "tsc",
};

/** `init --typescript`: the same with types. Node strips them during development, and `tsc` checks them. */
export const TYPESCRIPT: Starter = {
  sources: [
    ...inDirectory("starter-typescript", ["kinds.ts", "kinds.test.ts", "server.ts", "env.ts"]),
    "starter/index.html",
  ],
  optional: inDirectory("starter-typescript", ["tsconfig.json", "Dockerfile", "AGENTS.md"]),
  scripts: TYPESCRIPT_SCRIPTS,
  devDependencies: { "@types/node": "^26.6.13", typescript: "^7.1.2" },
  firstCommands: [TYPESCRIPT_SCRIPTS.test, TYPESCRIPT_SCRIPTS.dev],
};

/** `init --tree`: a plant of fixed agents under a supervision tree. Its program reads the tree from mesh.yaml. */
export const TREE: Starter = {
  sources: inDirectory("starter-tree", [
    "plant.js",
    "plant.test.js",
    "main.js",
    "start.js",
    "mesh.yaml",
  ]),
  optional: ["starter-tree/README.md"],
  scripts: {
    start: "node start.js",
    main: "node main.js",
    test: "node --test",
  },
  dependencies: { yaml: "^2.9.1" },
  firstCommands: ["node --test", "node start.js"],
};

/** `init --tree --typescript`. */
export const TREE_TYPESCRIPT: Starter = {
  ...TYPESCRIPT,
  ...TREE,
  sources: [
    ...inDirectory("starter-tree-typescript", [
      "plant.ts",
      "plant.test.ts",
      "main.ts",
      "mesh.yaml",
    ]),
    "starter-tree/start.js",
  ],
  optional: ["starter-tree-typescript/README.md", "starter-typescript/tsconfig.json"],
  scripts: {
    ...TREE.scripts,
    main: "node main.ts",
    test: TYPESCRIPT_SCRIPTS.test,
    typecheck: TYPESCRIPT_SCRIPTS.typecheck,
  },
  firstCommands: [TYPESCRIPT_SCRIPTS.test, TREE.firstCommands[1]],
};

/** `init --react`: the lamps with a page in React. */
export const REACT: Starter = {
  ...PLAIN,
  sources: [
    ...inDirectory("starter", ["kinds.js", "kinds.test.js", "env.js"]),
    ...inDirectory("starter-react", ["server.js", "index.html", "main.jsx", "vite.config.js"]),
  ],
  optional: ["starter-react/Dockerfile", "starter/AGENTS.md"],
  scripts: { ...PLAIN.scripts, start: "node server.js --built", build: "vite build" },
  dependencies: { express: "^5.3.0", react: "^19.3.1", "react-dom": "^19.3.1" },
  devDependencies: { "@vitejs/plugin-react": "^6.4.0", vite: "^8.4.6" },
};

/** `init --chat`: a chat with a language model. */
export const CHAT: Starter = {
  ...REACT,
  sources: [
    ...inDirectory("starter-chat", [
      "kinds.js",
      "kinds.test.js",
      "accounts.js",
      "scripted-model.js",
      "server.js",
      "index.html",
      "style.css",
      "main.jsx",
      "hooks.js",
      "chat.jsx",
      "message.jsx",
      "tool-card.jsx",
    ]),
    "starter/env.js",
    "starter-react/vite.config.js",
  ],
  dependencies: {
    "@ai-sdk/anthropic": "^4.0.135",
    "@ai-sdk/openai": "^4.0.149",
    ai: "^7.1.33",
    ...REACT.dependencies,
    "react-markdown": "^10.1.1",
    "remark-gfm": "^4.0.1",
    zod: "^4.7.4",
  },
};
