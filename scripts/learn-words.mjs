// Trains the plain-language model on console/grammar/phrasebook.txt and writes it into the build, for `say` and the
// REPL. The model is cached with the installed packages until the phrasebook or the training code changes. Training
// needs only the source, so it can run while the compiler does.
import { createHash } from "node:crypto";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { fileURLToPath, pathToFileURL } from "node:url";
import { gzipSync } from "node:zlib";

const source = new URL("../console/grammar/", import.meta.url);
const built = new URL("../dist/console/grammar/", import.meta.url);
const cache = new URL("../node_modules/.cache/mesh-30k/", import.meta.url);

const hash = createHash("sha256");
for (const name of readdirSync(source).sort())
  if (/(?<!\.test)\.(?:ts|txt)$/.test(name)) hash.update(readFileSync(new URL(name, source)));
const model = new URL(`words-${hash.digest("hex")}.json.gz`, cache);

if (!existsSync(model)) {
  console.error("Training the model for plain-language commands");
  rmSync(cache, { recursive: true, force: true });
  const { Reader, phrasesIn, COMMANDS } = await importSources([
    "reader.ts",
    "phrasebook.ts",
    "../cli/commands.ts",
  ]);
  const phrases = phrasesIn(readFileSync(new URL("phrasebook.txt", source), "utf8"));
  const learned = Reader.learn(phrases, COMMANDS, (stage) => console.error(`  learning ${stage}`));
  write(model, gzipSync(JSON.stringify(learned)));
}
mkdirSync(built, { recursive: true });
copyFileSync(new URL("families.txt", source), new URL("families.txt", built));
write(new URL("learned.json.gz", built), readFileSync(model));

/** Replaces a file atomically, so that an interrupted build leaves no partial model. */
function write(url, bytes) {
  const partial = new URL(`${url}.${process.pid}`);
  writeFileSync(partial, bytes);
  renameSync(partial, url);
}

/** The merged exports of TypeScript modules. Bundling them is quicker than a loader that compiles each file. */
async function importSources(names) {
  const { build } = await import("rolldown");
  const { output } = await build({
    input: names.map((name) => fileURLToPath(new URL(name, source))),
    platform: "node",
    external: /^(?!@oxc-project)[@\w]/,
    transform: { target: "node20" },
    logLevel: "silent",
    plugins: [
      {
        name: "source-url",
        transform: {
          filter: { code: "import.meta.url" },
          handler: (code, path) =>
            code.replaceAll("import.meta.url", JSON.stringify(pathToFileURL(path))),
        },
      },
    ],
    output: {
      dir: fileURLToPath(cache),
      entryFileNames: "[name].mjs",
      chunkFileNames: "[name]-[hash].mjs",
    },
  });
  const entries = output.filter(({ isEntry }) => isEntry);
  const modules = await Promise.all(
    entries.map(({ fileName }) => import(new URL(fileName, cache))),
  );
  return Object.assign({}, ...modules);
}
