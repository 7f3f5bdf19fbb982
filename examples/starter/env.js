// Reads `.env` if there is one. A variable that is already set wins. Import this first, so that other modules see the values.
import { existsSync, readFileSync } from "node:fs";
import { parseEnv } from "node:util";

// `trimStart` removes the byte order mark that some editors write, which would become part of the first name.
const text = existsSync(".env") ? readFileSync(".env", "utf8").trimStart() : "";
for (const [name, value] of Object.entries(parseEnv(text))) process.env[name] ??= value;
