#!/bin/bash
# Builds the image that `sublet run --confidential` rents: `confidential`, whose tenant gets Debian 13 with Docker and Compose.
#
#   [SUBLET_AGENT=PROGRAM] guest/confidential-docker/build.sh [--install] OUTDIR
#
# Arguments and caching are those of guest/confidential/build.sh. Debian's file system stays in OUTDIR/.debian.
# An ordinary user needs a range in /etc/subuid, as adduser gives one.
set -euo pipefail
# shellcheck source=../confidential/build.sh
source "$(dirname "${BASH_SOURCE[0]}")/../confidential/build.sh"

NAME=confidential-docker MIN_MEMORY_MIB=512 MIN_DISK_GIB=2
INPUTS+=("$here"/confidential-docker/{build.sh,debian.sh,settings.sh,tenant})
TOOLS="$TOOLS mmdebstrap:mmdebstrap newuidmap:uidmap tar:tar"
# For Docker's networks and for iptables. None of them drives a device of the host.
ROOT_MODULES+=(loop bridge br_netfilter veth tun nf_tables nft_compat nft_chain_nat nf_conntrack_netlink xfrm_user
  xt_addrtype xt_comment xt_conntrack xt_MASQUERADE xt_multiport xt_nat xt_tcpudp ipt_REJECT)

# Makes Debian's file system in the folder $1, unless an earlier build has with the same script.
make_debian() {
  local script=$here/confidential-docker/debian.sh wanted
  wanted="$SUITE $(sha256sum <"$script")"
  [ "$(cat "$1/wanted" 2>/dev/null)" != "$wanted" ] || return 0
  check_subuids
  echo "building $out: this takes a few minutes" >&2
  rm -rf "$1"
  mkdir "$1"
  SOURCE_DATE_EPOCH=$FIXED_TIME bash "$script" "$MIRROR" "$SUITE" >"$work/debian.tar"
  tar -xOf "$work/debian.tar" ./usr/share/sublet/packages.txt >"$1/packages.txt"
  # Compressed, because the guest hashes every block that it reads, and caches both this file and the files in it.
  env -u SOURCE_DATE_EPOCH mkfs.erofs --quiet -b "$BLOCK_BYTES" -T "$FIXED_TIME" -U "$FIXED_UUID" -z lz4 --tar=f \
    "$1/debian.img" "$work/debian.tar"
  rm "$work/debian.tar"
  echo "$wanted" >"$1/wanted"
}

# The tenant's root has two read-only layers: Debian as packaged, and above it the settings and the agent.
extend_root() {
  local settings=$root/debian/settings
  make_debian "$out/.debian"
  cat "$out/.debian/packages.txt" >>"$work/out/packages.txt"
  mkdir -p "$root/mnt/debian" "$settings/usr/sbin" "$settings/usr/lib"
  install -m 644 "$out/.debian/debian.img" "$root/debian/"
  ln "$root"/usr/sbin/{sublet-guest,ssh-door} "$settings/usr/sbin/"
  cp -al "$root/usr/lib/sublet" "$settings/usr/lib/"
  rm "$settings/usr/lib/sublet/init"
  sh "$here/confidential-docker/settings.sh" "$settings"
  cp -a "$root"/etc/{hosts,resolv.conf,sublet} "$settings/etc/"
  install -m 755 "$here/confidential-docker/tenant" "$root/usr/lib/sublet/"
  printf '#!/bin/sh\nexec /usr/lib/sublet/tenant stop\n' >"$root/etc/acpi/PWRF/00000080"
}

main "$@"
