/** Spelling suggestions for unknown commands, flags and keys. */

/** The entry of `known` nearest to `word`, or undefined if none is near enough to be a typo. */
export function nearest(word: string, known: Iterable<string>): string | undefined {
  let best: string | undefined;
  // A third of the letters may be wrong: `--cluster` finds `--clusters`, `--xyz` finds nothing.
  let bestDistance = Math.max(1, Math.floor(word.length / 3)) + 1;
  const plain = normal(word);
  for (const candidate of known) {
    const distance = editDistance(plain, normal(candidate));
    if (distance < bestDistance) {
      best = candidate;
      bestDistance = distance;
    }
  }
  return best;
}

/** `; did you mean "x"?` or nothing. */
export function didYouMean(word: string, known: Iterable<string>): string {
  const guess = nearest(word, known);
  return guess === undefined ? "" : `; did you mean "${guess}"?`;
}

/** `logFile`, `LOG_FILE` and `log-file` are one word. */
function normal(word: string): string {
  return word.toLowerCase().replaceAll(/[-_]/g, "");
}

/** Edit distance with insertions, deletions, substitutions and adjacent swaps, computed row by row. */
export function editDistance(from: string, to: string): number {
  // Very long words are not typos, and the cost is quadratic.
  if (from.length > 64 || to.length > 64) return Number.POSITIVE_INFINITY;
  let before: number[] = [];
  let row = Array.from({ length: to.length + 1 }, (_, column) => column);
  for (let i = 1; i <= from.length; i++) {
    const next = [i];
    for (let j = 1; j <= to.length; j++) {
      const substitute = row[j - 1] + (from[i - 1] === to[j - 1] ? 0 : 1);
      next.push(Math.min(substitute, row[j] + 1, next[j - 1] + 1));
      const isSwap = i > 1 && j > 1 && from[i - 1] === to[j - 2] && from[i - 2] === to[j - 1];
      if (isSwap) next[j] = Math.min(next[j], before[j - 2] + 1);
    }
    before = row;
    row = next;
  }
  return row[to.length];
}
