// Records each message stream: the numbers received, as ranges, and the number of duplicates.
export default {
  init: () => ({ streams: {}, twice: [] }),
  receive(state, { stream, id }) {
    if (stream === undefined) return { state: 1, value: state };
    state.streams[stream] ??= [];
    const ranges = state.streams[stream];
    const next = ranges.findIndex(([, to]) => id <= to);
    const at = next < 0 ? ranges.length : next;
    if (next >= 0 && ranges[next][0] <= id && id < ranges[next][1])
      state.twice.push(`${stream} ${id}`);
    else add(ranges, at, id);
    return { state: 1 };
  },
  snapshot: (state) => state,
  restore: (state) => state,
};

/** Adds a number before or into the range at `at`, merging adjacent ranges. */
function add(ranges, at, id) {
  if (at < ranges.length && ranges[at][1] === id) ranges[at][1]++;
  else if (at < ranges.length && ranges[at][0] === id + 1) ranges[at][0]--;
  else ranges.splice(at, 0, [id, id + 1]);
  for (const i of [at, at - 1]) {
    if (i < 0 || i + 1 >= ranges.length || ranges[i][1] !== ranges[i + 1][0]) continue;
    ranges[i][1] = ranges[i + 1][1];
    ranges.splice(i + 1, 1);
  }
}
