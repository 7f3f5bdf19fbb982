// Answers with the arguments that its `init` has seen.
export default {
  init: (ctx) => ({ args: ctx.args }),
  receive: ({ args }) => ({ state: 1, value: args }),
};
