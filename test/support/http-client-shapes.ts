/** Errors and responses in the shapes that HTTP clients and databases give them. Every secret contains "SECRET". */
import { Readable, Writable } from "node:stream";

const URL_WITH_SECRETS = "https://ada:SECRET-login@api.test/send?key=SECRET-query";
const HEADERS = { authorization: "Bearer SECRET-bearer", cookie: "session=SECRET-cookie" };
const BODY = JSON.stringify({ to: "ada@example.com", password: "SECRET-body" });
const ANSWER_HEADERS = { "retry-after": "3", "set-cookie": "id=SECRET-answer" };

class ClientRequest extends Writable {
  method = "POST";
  path = "/send?key=SECRET-query";
  _header = `POST ${this.path} HTTP/1.1\r\nAuthorization: ${HEADERS.authorization}\r\n\r\n`;
  socket = { _httpMessage: this };
}

/** What `axios.post` resolves with. */
export function axiosResponse(status: number, data: unknown, headers: object = {}) {
  const config = {
    method: "post",
    url: URL_WITH_SECRETS,
    headers: HEADERS,
    data: BODY,
    transformRequest: [String],
  };
  return { status, data, headers, config, request: new ClientRequest() };
}

function errorWith(name: string, message: string, fields: object): Error {
  return Object.assign(new Error(message), { name, ...fields });
}

/** By library, a function that makes the error of a failed request. */
export const LIBRARY_ERRORS: Record<string, () => Error> = {
  axios() {
    const data = { reason: "no such address ada@example.com", echo: "SECRET-bearer" };
    const response = axiosResponse(422, data, ANSWER_HEADERS);
    const { config, request } = response;
    return errorWith("AxiosError", "refused SECRET-body", { config, request, response });
  },
  ky() {
    const url = "https://api.test/send?key=SECRET-query";
    return errorWith("HTTPError", `Request failed: POST ${url}`, {
      request: new Request(url, { headers: HEADERS }),
      response: new Response("no", { status: 422, headers: ANSWER_HEADERS }),
      options: { method: "POST", body: BODY },
    });
  },
  got() {
    const fields = { statusCode: 422, headers: ANSWER_HEADERS, url: URL_WITH_SECRETS, body: "no" };
    const value = Object.assign(new Readable(), fields, { req: new ClientRequest() });
    const error = errorWith("HTTPError", "refused SECRET-bearer", {});
    return Object.defineProperty(error, "response", { value });
  },
  fetch: () => new TypeError(`cannot be constructed from ${URL_WITH_SECRETS}`),
  OpenAI: () =>
    errorWith("Error", "401 Incorrect API key: sk-SECRET-0123456789", {
      headers: new Headers(ANSWER_HEADERS),
      error: { message: "Incorrect API key: sk-SECRET-0123456789", key: "sk-SECRET-0123456789" },
    }),
  "the AI SDK": () =>
    errorWith("AI_APICallError", "refused SECRET-query", {
      url: URL_WITH_SECRETS,
      requestBodyValues: { messages: ["SECRET-prompt"] },
      responseHeaders: ANSWER_HEADERS,
    }),
  Sequelize() {
    const sent = { sql: "INSERT INTO users VALUES ('SECRET-sql', $1)", parameters: ["SECRET-1"] };
    const detail = "Failing row contains (1, SECRET-row).";
    const parent = errorWith("error", "null value", { ...sent, detail });
    return errorWith("SequelizeDatabaseError", "null value", { ...sent, parent });
  },
  "a wrapper"() {
    return new Error("the mail failed: SECRET-cookie", { cause: LIBRARY_ERRORS.axios() });
  },
};
