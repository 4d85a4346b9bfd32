# An example of three nodes in containers. It has not been run. In this directory:
#
#   export OWNER="$(id -u):$(id -g)"
#   mkdir cluster
#   docker compose run --rm --build tools config generate --dir /cluster --hosts n1,n2,n3
#   for n in n1 n2 n3; do docker compose run --rm $n node --config /node/node.toml --init; done
#   docker compose up --detach
#   docker compose run --rm tools kv set x 1
#
# Each node sees only its own directory, which holds its key and its data.

x-common: &common
  build:
    context: ../..
    dockerfile: node/deploy/Dockerfile
  # Only their owner can read the keys.
  user: "${OWNER:?set OWNER to your uid:gid}"
  read_only: true
  cap_drop: [ALL]

x-node: &node
  <<: *common
  command: [node, --config, /node/node.toml]
  restart: unless-stopped
  stop_grace_period: 30s

services:
  n1:
    <<: *node
    volumes: ["./cluster/n1:/node"]
  n2:
    <<: *node
    volumes: ["./cluster/n2:/node"]
  n3:
    <<: *node
    volumes: ["./cluster/n3:/node"]
  tools:
    <<: *common
    profiles: [tools]
    volumes: ["./cluster:/cluster"]
    environment:
      QUORUMSCOPE_CLIENT: /cluster/client.toml
