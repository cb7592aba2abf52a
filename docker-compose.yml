# A whole market on one machine, in containers: docs/operating/test-network.md.
#
#   docker compose up -d --build
#   docker compose exec buyer sublet bid post --memory 256MiB --max-rate "0.003 CTK/s" --for 10m --wait
#   docker compose exec buyer sublet lease ssh ID
#   docker compose down --volumes
#
# Every node has a volume of its own, with its keys. They share the deployment file and the network, nothing else. No
# container is privileged, none is on the host's network, no port is published.

name: sublet

x-container: &container
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 20s

x-node: &node
  <<: *container
  image: ${SUBLET_IMAGE:-sublet:local}
  entrypoint: [tini, --, sublet-node]
  command: [run]
  mem_limit: 512m
  healthcheck: &healthcheck
    test: [CMD, sublet-node, healthy]
    interval: 3s
    timeout: 10s
    retries: 40
    start_period: 120s

x-deployed: &deployed { deployer: { condition: service_completed_successfully } }
x-after: &after { <<: *deployed, bootstrap: { condition: service_healthy } }

services:
  chain:
    <<: *container
    image: ${SUBLET_CHAIN_IMAGE:-sublet-chain:local}
    build: { context: ., dockerfile: configs/compose/chain.Dockerfile }
    mem_limit: 2g
    volumes: ["chain:/chain"]
    healthcheck:
      <<: *healthcheck
      test: [CMD, curl, -sf, -H, "content-type: application/json", -d, '{"jsonrpc":"2.0","id":1,"method":"eth_blockNumber"}', "http://127.0.0.1:8545"]

  # Runs once and ends. The image that is built here is the other nodes' as well.
  deployer:
    <<: *node
    build: { context: ., target: "${SUBLET_TARGET:-runtime}" }
    command: [deploy]
    restart: "no"
    environment: { RPC_URL: "http://chain:8545" }
    volumes: ["deployer:/var/lib/sublet", "deployment:/deployment"]
    depends_on: { chain: { condition: service_healthy } }
    healthcheck: { disable: true }

  bootstrap:
    <<: *node
    volumes: ["bootstrap:/var/lib/sublet", "deployment:/deployment:ro", "./configs/compose/bootstrap.toml:/etc/sublet/node.toml:ro"]
    depends_on: *deployed

  provider-one:
    <<: *node
    command: [run, offer, post, --memory, 256MiB, --price, "0.002 CTK/s", --units, "2"]
    environment: { FUNDS: "20" }
    mem_limit: 2g
    volumes: ["provider-one:/var/lib/sublet", "deployment:/deployment:ro", "./configs/compose/provider-one.toml:/etc/sublet/node.toml:ro"]
    depends_on: *after

  provider-two:
    <<: *node
    command: [run, offer, post, --memory, 256MiB, --price, "0.0025 CTK/s", --units, "2"]
    environment: { FUNDS: "20" }
    mem_limit: 2g
    volumes: ["provider-two:/var/lib/sublet", "deployment:/deployment:ro", "./configs/compose/provider-two.toml:/etc/sublet/node.toml:ro"]
    depends_on: *after

  provider-aws:
    <<: *node
    command: [run, offer, post, --vcpus, "2", --memory, 1GiB, --disk, 16GiB, --price, "0.0028 CTK/s", --units, "2"]
    environment:
      FUNDS: "20"
      # Opens nothing but the service `moto`.
      AWS_ACCESS_KEY_ID: &access-key AKIASUBLETTESTSONLY0
      AWS_SECRET_ACCESS_KEY: &secret-key only-the-strict-test-server-takes-this-1
    volumes: ["provider-aws:/var/lib/sublet", "deployment:/deployment:ro", "./configs/compose/provider-aws.toml:/etc/sublet/node.toml:ro"]
    depends_on: { <<: *after, moto: { condition: service_healthy } }

  # An EC2 in which machines are only entries; it forgets them when it is restarted.
  moto:
    <<: *container
    image: ${SUBLET_MOTO_IMAGE:-sublet-moto:local}
    build: { context: ., dockerfile: configs/compose/moto.Dockerfile }
    mem_limit: 1g
    environment:
      STRICT_EC2_ACCESS_KEY: *access-key
      STRICT_EC2_SECRET_KEY: *secret-key
      STRICT_EC2_PAGE: "100"
      # Where its machines are said to be. A buyer refuses the default, a loopback address, from another container.
      STRICT_EC2_ADDRESS: moto
      # For the aws command line in this container.
      AWS_ACCESS_KEY_ID: *access-key
      AWS_SECRET_ACCESS_KEY: *secret-key
      AWS_DEFAULT_REGION: eu-north-1
      AWS_ENDPOINT_URL: "http://127.0.0.1:5000"
    healthcheck:
      <<: *healthcheck
      # Any answer: without a signature it is a refusal.
      test: [CMD, curl, -s, -o, /dev/null, "http://127.0.0.1:5000/"]

  buyer:
    <<: *node
    environment: { FUNDS: "50" }
    volumes: ["buyer:/var/lib/sublet", "deployment:/deployment:ro", "./configs/compose/buyer.toml:/etc/sublet/node.toml:ro"]
    depends_on: *after

volumes: { chain: , deployer: , deployment: , bootstrap: , provider-one: , provider-two: , provider-aws: , buyer: }
