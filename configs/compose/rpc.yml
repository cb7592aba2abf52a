# Opens the chain's RPC to this machine, and to no other: docs/operating/test-network.md.
services:
  chain:
    ports: ["127.0.0.1:${SUBLET_RPC_PORT:-8545}:8545"]
