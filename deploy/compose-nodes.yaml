# Three nodes with PostgreSQL and NATS. Put MESH_STORE_PASSWORD and MESH_JOIN_SECRET (openssl rand -hex 32) in
# deploy/.env, then: docker compose -f compose-nodes.yaml up -d --build --wait
# Neither server is published. compose.yaml adds TLS and a role with the fewest privileges.
name: mesh-30k-nodes

x-node: &node # Ahead of other containers when the cores are busy, so that agents act at T. With cgroup v2, this is about CPUWeight=1000.
  cpu_shares: 26000
  build: { context: .., dockerfile: deploy/Dockerfile }
  init: true
  restart: unless-stopped
  stop_grace_period: 30s
  depends_on:
    postgres: { condition: service_healthy }
    nats: { condition: service_started }

x-environment: &environment
  MESH_STORE: postgres://mesh@postgres/mesh
  MESH_STORE_PASSWORD: ${MESH_STORE_PASSWORD:?in deploy/.env}
  MESH_JOIN: nats://nats:4222
  MESH_JOIN_SECRET: ${MESH_JOIN_SECRET:?in deploy/.env}
  MESH_NODES: "3"

services:
  one:
    <<: *node
    environment: { <<: *environment, MESH_NODE: one }
    ports: ["127.0.0.1:7300:7300"]
    volumes: ["one:/data"]
  two:
    <<: *node
    environment: { <<: *environment, MESH_NODE: two }
    volumes: ["two:/data"]
  three:
    <<: *node
    environment: { <<: *environment, MESH_NODE: three }
    volumes: ["three:/data"]

  postgres:
    cpu_shares: 26000 # as the nodes, whose leases depend on it
    image: postgres:17-bookworm
    restart: unless-stopped
    environment:
      POSTGRES_USER: mesh
      POSTGRES_PASSWORD: ${MESH_STORE_PASSWORD:?in deploy/.env}
    volumes: ["postgres:/var/lib/postgresql/data"]
    healthcheck:
      test: [CMD, pg_isready, -h, 127.0.0.1]
      interval: 5s
      retries: 12

  nats:
    cpu_shares: 26000 # as the nodes, whose leases depend on it
    image: nats:2.11-alpine
    restart: unless-stopped

volumes:
  one:
  two:
  three:
  postgres:
