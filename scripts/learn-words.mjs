// Trains the plain-language model on console/grammar/phrasebook.txt and writes it into the build, for `say` and the
// REPL. Training takes most of a minute, so it runs only when the phrasebook or the training code has changed. The result
// is cached with the installed packages, so a clean build reuses it.
import { createHash } from "node:crypto";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { gzipSync } from "node:zlib";

const source = new URL("../console/grammar/", import.meta.url);
const built = new URL("../dist/console/grammar/", import.meta.url);
const kept = new URL("../node_modules/.cache/mesh-30k/", import.meta.url);

export async function learnWords() {
  const book = readFileSync(new URL("phrasebook.txt", source), "utf8");
  copyFileSync(new URL("families.txt", source), new URL("families.txt", built));
  const hash = createHash("sha256").update(book);
  for (const name of readdirSync(built).sort())
    if (/\.(?:js|txt)$/.test(name)) hash.update(readFileSync(new URL(name, built)));
  const from = hash.digest("hex");
  const stamp = new URL("learned.from", built);
  if (existsSync(stamp) && readFileSync(stamp, "utf8") === from) return;
  const learned = new URL("learned.json.gz", built);
  const before = new URL(`words-${from}.json.gz`, kept);
  if (existsSync(before)) copyFileSync(before, learned);
  else {
    console.error("Training the model for plain-language commands, which takes about a minute");
    writeFileSync(learned, gzipSync(JSON.stringify(await learn(book))));
    rmSync(kept, { recursive: true, force: true });
    mkdirSync(kept, { recursive: true });
    copyFileSync(learned, before);
  }
  writeFileSync(stamp, from);
}

async function learn(book) {
  const [{ Reader }, { phrasesIn }, { COMMANDS }] = await Promise.all([
    import(new URL("reader.js", built)),
    import(new URL("phrasebook.js", built)),
    import(new URL("../commands.js", built)),
  ]);
  return Reader.learn(phrasesIn(book), COMMANDS);
}
