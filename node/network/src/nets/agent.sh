#!/bin/sh
# The agent that makes a machine a member of a private network. It needs no more than BusyBox and wg.
# It can run again at any time, and disturbs no connection. The machine makes its own key, and reports the public half.
set -e
umask 022

# configure NETWORK ADDRESS [ADDRESS KEY]..., with the peers. $HOSTS has the lines for /etc/hosts.
configure() {
  net=$1 address=$2 card=wg-$1 secret=/run/wg-$1.key
  shift 2
  command -v wg >/dev/null || fail 'the image has no WireGuard: install wireguard-tools in the machine'
  modprobe wireguard 2>/dev/null || true
  ip link show dev "$card" >/dev/null 2>&1 || ip link add dev "$card" type wireguard ||
    fail 'the kernel of the machine has no WireGuard: choose another image'
  [ -s "$secret" ] || (umask 077 && wg genkey >"$secret")
  wg set "$card" private-key "$secret" listen-port "${PORT:?}"
  gateway=$(ip route | sed -n 's/^default via \([0-9.]*\).*/\1/p' | head -n 1)
  [ -n "$gateway" ] || fail 'the machine has no gateway: give it back its route'
  for peer in $(wg show "$card" peers); do
    case " $* " in *" $peer "*) ;; *) wg set "$card" peer "$peer" remove ;; esac
  done
  while [ $# -gt 0 ]; do
    wg set "$card" peer "$2" allowed-ips "$1/32" endpoint "$gateway:$PORT" persistent-keepalive "${KEEPALIVE:?}"
    shift 2
  done
  ip addr show dev "$card" | grep -q " $address/" || ip addr add "$address/24" dev "$card"
  ip link set dev "$card" mtu 1380 up
  others=$(sed "/ # net $net\$/d" /etc/hosts)
  printf '%s\n%s' "$others" "${HOSTS?}" >/etc/hosts
  key=$(wg show "$card" public-key)
  reply key "$key"
}
