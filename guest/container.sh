#!/bin/bash
# Makes a machine's image of a container image: `docker run` as a machine of one's own.
#
#   guest/container.sh [--install] SOURCE GUEST OUTDIR
#
# SOURCE is what skopeo names an image by: docker://REF, oci:DIR[:TAG], docker-archive:FILE or oci-archive:FILE.
# GUEST is the image that build.sh makes: its kernel
# and its init start the container's program and the ssh server beside it. OUTDIR becomes an image directory
# (docs/providing/images.md). An ordinary user needs a range in /etc/subuid, as adduser gives one.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=lib.sh
source "$here/lib.sh"

# tool:package that has it
TOOLS="skopeo:skopeo umoci:umoci jq:jq newuidmap:uidmap qemu-img:qemu-utils mkfs.ext4:e2fsprogs sha256sum:coreutils
       flock:util-linux unshare:util-linux"

load() {
  local options=()
  # As docker has it, registries on this host need no certificate.
  [[ ! $source =~ ^docker://(localhost|127\.[0-9.]+)[:/] ]] || options=(--src-tls-verify=false)
  skopeo --insecure-policy --override-os linux --override-arch amd64 copy --quiet "${options[@]}" \
    "$source" "oci:$work/layout:image" || fail "$source cannot be loaded: the lines above say why"
  # skopeo chooses by architecture only where there are several.
  local platform
  platform=$(skopeo inspect "oci:$work/layout:image" | jq -r '"\(.Os)/\(.Architecture)"')
  [ "$platform" = linux/amd64 ] || fail "$source is for $platform, and machines here run linux/amd64: pull or build it with --platform linux/amd64"
}

# What the container's program is, as shell words for guest/init.
describe() {
  # A shell has no variables such as discovery.type, so env sets those.
  jq -r '.process | (.env | map(select(test("^[A-Za-z_][A-Za-z0-9_]*=") | not))) as $odd |
    (if $odd == [] then [] else ["/.sublet/busybox", "env", "--"] + $odd end + .args) as $words | "user=\(.user.uid):\(.user.gid)", "groups=\(.user.additionalGids // [] | map(tostring) | join(","))",
    "cwd=\(.cwd | @sh)", "set -- \($words | @sh)"' "$1" >"$2/service"
  jq -r '.process.env[] | capture("^(?<name>[A-Za-z_][A-Za-z0-9_]*)=(?<value>.*)$"; "m") | "export \(.name)=\(.value | @sh)"' \
    "$1" >"$2/environment"
}

make_disk() {
  export -f describe
  # shellcheck disable=SC2016
  as_root bash -euc '
    cd "$1"
    umoci --log error unpack --image layout:image bundle
    root=bundle/rootfs
    # The image may have links there that lead out of it.
    rm -rf "$root/.sublet"
    mkdir "$root/.sublet"
    describe bundle/config.json "$root/.sublet"
    kib=$(du -sk "$root" | cut -f1)
    truncate -s "$((kib * 5 / 4 + 65536))K" root.raw
    mkfs.ext4 -q -F -L data -m 0 -E lazy_itable_init=1,lazy_journal_init=1,root_owner=0:0 -d "$root" root.raw
    rm -rf bundle
    chmod 644 root.raw
  ' - "$work"
  qemu-img convert -f raw -O qcow2 -c -o compression_type=zstd "$work/root.raw" "$work/out/base.qcow2"
}

main() {
  local digest gib
  [ $# -ge 3 ] || fail "usage: $0 [--install] SOURCE GUEST OUTDIR"
  source=${*: -3:1} guest=${*: -2:1}
  read_arguments "${@:1:$#-3}" "${@: -1}"
  check_tools
  check_subuids
  begin "$here/container.sh"
  trap 'as_root rm -rf "$work"' EXIT
  open_to_namespace
  load
  make_disk
  cp "$guest/kernel" "$guest/initrd" "$work/out/"
  digest=$(jq -r '.manifests[0].digest' "$work/layout/index.json")
  gib=$((($(stat -c %s "$work/root.raw") >> 30) + 1))
  finish <<TOML
name = "$(basename "$out")"
version = "$digest"
format = "qcow2"
boot = "kernel"
cmdline = "console=ttyS0 quiet panic=5"
user = "root"
min_memory_mib = 128
min_disk_gib = $gib
takes_files = true
ready_line = "sublet-guest: ready"
source = $(jq -n --arg source "$source" '$source')
license = "that of the container image"
TOML
}
main "$@"
exit
