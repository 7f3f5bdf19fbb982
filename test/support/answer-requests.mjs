/** Answers the parent's requests with `actions`, and tells it that this process is ready. See `Bank.start`. */
export function answerRequests(actions) {
  process.on("message", async ({ id, action, args }) => {
    try {
      process.send({ id, value: await actions[action](...args) });
    } catch (error) {
      process.send({ id, error: `${error.code} ${error.message}` });
    }
  });
  process.on("disconnect", () => process.exit());
  process.send({ id: 0 });
}
