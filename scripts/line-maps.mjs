// A bundler plugin that reduces each source map to one position for each line of the bundle.
//
// With `--enable-source-maps`, a thread reads the maps at its start, and decodes a whole map when a stack first needs it.
// That pauses the thread for as long as the map is large. The bundles have a statement on each line, so little is lost.
import { SourceMap } from "node:module";

const BASE64 = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/** An integer in the base64 VLQ encoding of source maps: the sign, and then five bits in each digit. */
function vlq(value) {
  let rest = value < 0 ? (-value << 1) | 1 : value << 1;
  let digits = "";
  for (; rest >= 32; rest >>= 5) digits += BASE64[32 | (rest & 31)];
  return digits + BASE64[rest];
}

function byLine(payload, code) {
  const { version, file, sources } = payload;
  const map = new SourceMap(payload);
  let previous = [0, 0, 0];
  const lines = code.split("\n").map((text, line) => {
    const entry = map.findEntry(line, Math.max(0, text.search(/\S/)));
    if (entry.originalSource === undefined) return "";
    const position = [
      sources.indexOf(entry.originalSource),
      entry.originalLine,
      entry.originalColumn,
    ];
    const steps = position.map((value, field) => value - previous[field]);
    previous = position;
    return [0, ...steps].map(vlq).join("");
  });
  return { version, file, sources, names: [], mappings: lines.join(";") };
}

/** The plugin. Its maps have no source text. */
export const lineMaps = {
  name: "line-maps",
  generateBundle(_options, files) {
    for (const [name, { code }] of Object.entries(files)) {
      const map = files[`${name}.map`];
      if (map) map.source = JSON.stringify(byLine(JSON.parse(map.source), code));
    }
  },
};
