// Trains the plain-language model on console/grammar/phrasebook.txt, for `say` and the REPL. The model is committed,
// because training takes longer than the rest of an install. Run it with `npm run train:words`.
import { writeFileSync } from "node:fs";
import { gzipSync } from "node:zlib";
import { COMMANDS } from "../console/cli/commands.ts";
import { phrasesIn } from "../console/grammar/phrasebook.ts";
import { Reader } from "../console/grammar/reader.ts";
import { currentDigests, DIGESTS_FILE, grammarFile, MODEL_FILE } from "./word-model.mjs";

console.error("Training the model for plain-language commands");
const phrases = phrasesIn(grammarFile("phrasebook.txt"));
const learned = Reader.learn(phrases, COMMANDS, (stage) => console.error(`  learning ${stage}`));
writeFileSync(MODEL_FILE, gzipSync(JSON.stringify(learned)));
// Write the digests last: until then the model's test fails, whatever an interruption left behind.
writeFileSync(DIGESTS_FILE, `${JSON.stringify(currentDigests(COMMANDS), null, 2)}\n`);
console.error("Commit learned.json.gz and learned-digests.json in console/grammar/");
