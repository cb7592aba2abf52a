# A public test market on an existing chain: its contracts, a bootstrap peer that is also a relay, and a faucet that serves the
# network file. See docs/operating/public-market.md.

name: sublet-market

x-sublet: &sublet
  image: ${SUBLET_IMAGE:-sublet:local}
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  mem_limit: 512m

x-created: &created { market: { condition: service_completed_successfully } }

services:
  # Deploys the contracts unless they are there, and writes the network file.
  market:
    <<: *sublet
    restart: "no"
    command:
      - network
      - create
      - --name=${MARKET_NAME:-testnet-1}
      - --rpc-url=${RPC_URL:?set RPC_URL to an endpoint that everybody may use}
      - --bootstrap=/dns4/${PUBLIC_HOST:?set PUBLIC_HOST to the DNS name of this host}/tcp/4001
      - --faucet=http://${PUBLIC_HOST}:8080
      - --out=/deployment/network.json
      - --no-passphrase
    volumes: ["founder:/var/lib/sublet", "network:/deployment"]

  faucet:
    <<: *sublet
    command:
      - network
      - faucet
      - --listen=0.0.0.0:8080
      - --network=/deployment/network.json
      - --amount=${FAUCET_AMOUNT:-100}
      - --gas=${FAUCET_GAS:-0.002}
      - --per-day=${FAUCET_PER_DAY:-100}
      - --per-client=${FAUCET_PER_CLIENT:-3}
    ports: ["8080:8080"]
    volumes: ["founder:/var/lib/sublet", "network:/deployment:ro"]
    depends_on: *created
    healthcheck: { test: [CMD, curl, -sf, -o, /dev/null, "http://127.0.0.1:8080/"], interval: 5s, start_period: 120s }

  peer:
    <<: *sublet
    entrypoint: [tini, --, sh, -ec]
    command:
      - |
        test -e "$$SUBLET_HOME/node.toml" || sublet init --network /deployment/network.json --no-passphrase
        exec sublet node run --set 'p2p.bootstrap=[]' --set 'p2p.relay.serve="always"' --set 'p2p.relay.seek="never"' \
          --set 'p2p.announce=["/dns4/${PUBLIC_HOST}/tcp/4001", "/dns4/${PUBLIC_HOST}/udp/4001/quic-v1"]'
    ports: ["4001:4001/tcp", "4001:4001/udp"]
    volumes: ["peer:/var/lib/sublet", "network:/deployment:ro"]
    depends_on: *created
    healthcheck:
      test: [CMD-SHELL, 'curl -sf "http://$$(cat "$$SUBLET_HOME/api.address")/readyz"']
      interval: 5s
      start_period: 120s

volumes: { founder: , peer: , network: }
