# mesh-30k for amd64 and arm64, from the root of a clone:
#   docker build -f deploy/Dockerfile -t mesh-30k .

# The compiler runs on the build platform for every target, because its output is JavaScript.
FROM --platform=$BUILDPLATFORM node:26-bookworm-slim AS build
WORKDIR /src
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts
COPY . .
RUN npm run build && rm -rf dist/bench dist/test dist/.tsbuildinfo*

# Packages with native code are installed for the target platform.
FROM node:26-bookworm-slim AS packages
WORKDIR /app
COPY package.json package-lock.json ./
# Install the tested versions of the packages that --join, /mcp and a2a need. They are installed separately because
# npm omits them as development dependencies.
RUN npm ci --omit=dev --ignore-scripts \
  && npm install --prefix /beside --ignore-scripts \
    @nats-io/kv@3.4.0 @nats-io/transport-node@3.4.0 @a2a-js/sdk@1.3.0 mqtt@5.18.1 \
    @modelcontextprotocol/server@2.6.0 \
  && npm cache clean --force

FROM node:26-bookworm-slim
ENV NODE_ENV=production \
    MESH_DATA=/data \
    MESH_HTTP=0.0.0.0:7300 \
    MESH_HTTP_TOKEN_FILE=/data/http.token \
    MESH_HTTP_PLAIN=true \
    MESH_HTTP_NAME=localhost
# Publish the port on loopback only (-p 127.0.0.1:7300:7300), or behind a TLS proxy whose host name is set in
# MESH_HTTP_NAME. With MESH_TLS_CERT and MESH_TLS_KEY the mesh serves TLS itself. For logins, see docs/access-control.md
WORKDIR /app
COPY --from=packages /app/node_modules ./node_modules
COPY --from=packages /beside/node_modules /node_modules
COPY --from=build /src/package.json /src/LICENSE ./
COPY --from=build /src/dist ./dist
COPY --from=build /src/runtime/index.js ./runtime/index.js
COPY --from=build /src/examples ./examples
# Lets agent modules mounted at any path import the package by name.
RUN ln -s /app /node_modules/mesh-30k \
  && ln -s /app/runtime/index.js /usr/local/bin/mesh-30k && mkdir /data && chown node:node /data
# A numeric user ID lets Kubernetes verify that it is not root.
USER 1000:1000
VOLUME /data
EXPOSE 7300
STOPSIGNAL SIGTERM
# Checks liveness only. Load balancers should use /readyz, which reports whether the mesh accepts work.
HEALTHCHECK --interval=15s --timeout=5s --start-period=60s --retries=3 \
  CMD ["node", "-e", "require(process.env.MESH_TLS_CERT ? 'https' : 'http').get({ host: '127.0.0.1', port: 7300, path: '/healthz', rejectUnauthorized: false }, (r) => process.exit(r.statusCode === 200 ? 0 : 1)).on('error', () => process.exit(1))"]
ENTRYPOINT ["node", "/app/runtime/index.js"]
CMD ["start", "--no-repl"]
