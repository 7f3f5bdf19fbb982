import { once } from "node:events";
import { createServer } from "node:http";
import { expect, onTestFinished, test } from "vitest";
import { systemClock } from "../../../../base/platform/clock.ts";
import { WebhookClient } from "./webhook-client.ts";

test.each([
  [
    400,
    '{"message": "Cannot send\n an empty message"}',
    'status 400: {"message": "Cannot send an empty message"}',
  ],
  [404, "Cannot POST /hooks/made-up-token?key=made-up-key", "status 404: Cannot POST …"],
  [403, "made-up-token, made-up-key or made-up-bearer is wrong", "status 403: …, … or … is wrong"],
  [404, "<html>Not found</html>", "status 404"],
  [400, "x".repeat(5000), `status 400: ${"x".repeat(200)}`],
])("a refusal with %d has the receiver's reason, without secrets", async (status, page, why) => {
  const server = createServer((_, response) => response.writeHead(status).end(page));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${server.address().port}/hooks/made-up-token?key=made-up-key`;
  const headers = { authorization: "Bearer made-up-bearer" };
  const client = new WebhookClient({ url, headers }, systemClock);
  onTestFinished(async () => {
    await client.close();
    server.close();
  });
  expect(await client.post("id", "{}")).toMatchObject({ why, isRefused: true });
});
