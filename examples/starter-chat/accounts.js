// A small login. Replace it with your own: the chat needs only the user that `authenticate` in server.js returns.
import { createHash, randomBytes, scrypt, timingSafeEqual } from "node:crypto";
import { promisify } from "node:util";
import { defineKind, refuse } from "mesh-30k";

const MAX_SESSIONS = 20;
const digestOf = (token) => createHash("sha256").update(token).digest("hex");

// It has no `allow`, so only the server can call it. The first login with a name sets its password.
export const account = defineKind({
  state: () => ({ salt: randomBytes(16), hash: undefined, sessions: [] }),
  actions: {
    async logIn(ctx, password) {
      const hash = await promisify(scrypt)(password, ctx.state.salt, 32);
      ctx.state.hash ??= hash;
      if (!timingSafeEqual(hash, ctx.state.hash)) throw refuse("WRONG_PASSWORD", "wrong password");
      const token = `${ctx.key}.${randomBytes(24).toString("hex")}`;
      ctx.state.sessions = [...ctx.state.sessions, digestOf(token)].slice(-MAX_SESSIONS);
      return token;
    },
    logOut(ctx, token) {
      ctx.state.sessions = ctx.state.sessions.filter((each) => each !== digestOf(token));
    },
    knows: { read: (ctx, token) => ctx.state.sessions.includes(digestOf(token)) },
  },
});
