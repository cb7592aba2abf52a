# What the builds of all images have in common; sourced by them. They set `install`, `out` and `TOOLS`.
# shellcheck shell=bash
export PATH=$PATH:/usr/sbin:/sbin LC_ALL=C
# The files that an image's digest covers, sorted by name. A recipe may name more.
IMAGE_FILES=(base.qcow2 initrd kernel)

fail() { echo "${0##*/}: $*" >&2; exit 1; }

# Reads [--install] OUTDIR into `install` and `out`.
read_arguments() {
  local argument
  install=no out=""
  for argument in "$@"; do
    case $argument in
      --install) install=yes ;;
      -*) fail "unknown option $argument; usage: $0 [--install] OUTDIR" ;;
      *) [ -z "$out" ] || fail "one OUTDIR only; usage: $0 [--install] OUTDIR"; out=$argument ;;
    esac
  done
  [ -n "$out" ] || fail "usage: $0 [--install] OUTDIR   (for example: $0 ~/.cache/sublet/images/NAME)"
  [ "$(uname -m)" = x86_64 ] || fail "the guest is amd64 and is built on amd64; this is $(uname -m)"
}

check_tools() {
  local pair missing=""
  for pair in $TOOLS; do
    command -v "${pair%%:*}" >/dev/null || missing="$missing ${pair##*:}"
  done
  [ -n "$missing" ] || return 0
  missing=$(tr ' ' '\n' <<<"$missing" | sort -u | xargs)
  local command="apt-get update && apt-get install -y --no-install-recommends $missing"
  [ "$install" = yes ] || fail "missing tools; as root: $command   (or run this script with --install)"
  [ "$(id -u)" = 0 ] || fail "--install needs root; or run this as root: $command"
  # shellcheck disable=SC2086
  apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $missing >/dev/null
}

# Runs a command that gives files to other users: as root, or as the root of a namespace of one's own.
as_root() {
  if [ "$(id -u)" = 0 ]; then "$@"; else unshare --map-auto --map-root-user "$@"; fi
}

check_subuids() {
  [ "$(id -u)" = 0 ] || grep -q "^\($(id -un)\|$(id -u)\):" /etc/subuid ||
    fail "$(id -un) has no range in /etc/subuid; as root: usermod --add-subuids 100000-165535 --add-subgids 100000-165535 $(id -un)"
}

# The user of the namespace has to read and write in the folder of the build.
open_to_namespace() {
  chmod 755 "$work"
  [ "$(id -u)" = 0 ] || chmod 777 "$work"
}

# Waits for whoever else builds into OUTDIR, and ends the script when it is complete and made of the same files as now.
# begin FILE…: what the image is made of, beside this file.
begin() {
  local file complete=yes
  mkdir -p "$out"
  out=$(cd "$out" && pwd)
  exec 9>"$out/.lock"
  flock 9
  inputs=$(cat "$here/lib.sh" "$@" | sha256sum | cut -d' ' -f1)
  for file in "${IMAGE_FILES[@]}" image.toml; do [ -s "$out/$file" ] || complete=no; done
  if [ "$complete" = yes ] && [ "$(cat "$out/.inputs" 2>/dev/null)" = "$inputs" ]; then
    echo "$out is up to date" >&2
    exit 0
  fi
  # Inside OUTDIR, so that the renames at the end stay on one file system.
  work=$(mktemp -d "$out/.build.XXXXXX")
  mkdir "$work/out"
}

# Unpacks packages into `tree`.
unpack_debs() {
  local deb dir
  for deb in "$@"; do dpkg-deb -x "$deb" "$tree"; done
  # Some releases ship /lib, some /usr/lib: make every one look like the latter.
  for dir in bin sbin lib lib64; do
    [ -L "$tree/$dir" ] && continue
    mkdir -p "$tree/usr/$dir"
    [ ! -d "$tree/$dir" ] || { cp -al "$tree/$dir/." "$tree/usr/$dir/"; rm -rf "${tree:?}/$dir"; }
    ln -s "usr/$dir" "$tree/$dir"
  done
}

# Copies a program from `tree` to `root`, with its libraries.
add_program() {
  cp "$tree/$1" "$root/$1"
  add_libraries "$tree/$1"
}

# Copies the libraries that a program loads from `tree` to `root`, as the guest's own loader finds them.
add_libraries() {
  local program=$1 library name
  local dirs=$tree/usr/lib/x86_64-linux-gnu:$tree/usr/lib
  "$tree/lib64/ld-linux-x86-64.so.2" --library-path "$dirs" --list "$program" >"$work/libraries"
  awk '$2 == "=>" { print $3 }' "$work/libraries" | while read -r library; do
    name=$(basename "$library")
    [ "$library" != not ] || fail "a library of $program is in none of the packages: $(grep 'not found' "$work/libraries" | xargs)"
    cp -L "$library" "$root/usr/lib/x86_64-linux-gnu/$name"
  done
}

# Copies modules, with those on which they depend, into a folder, and prints their files' names in the order of loading.
copy_modules() {
  local to=$1 name file
  shift
  for name in "$@"; do
    modprobe -d "$tree" -S "$KERNEL_VERSION" --show-depends "$name" || fail "kernel $KERNEL_VERSION has no module $name"
  done | awk '$1 == "insmod" && !seen[$2]++ { print $2 }' | while read -r file; do
    cp "$file" "$to/"
    name=$(basename "$file")
    case $name in *.xz) xz -d "$to/$name"; name=${name%.xz} ;; esac
    echo "$name"
  done
}

# The uncompressed kernel boots faster under software emulation (PVH entry); where it cannot be taken out, the packed one does.
unpack_kernel() {
  local packed=$1 offset format
  for format in 'lz4 \x02\x21\x4c\x18' 'zstd \x28\xb5\x2f\xfd'; do
    offset=$(grep -abom1 -P "${format#* }" "$packed" | head -n 1 | cut -d: -f1 || true)
    [ -n "$offset" ] || continue
    # Both complain about what follows the kernel; the header of the result tells whether it worked.
    tail -c "+$((offset + 1))" "$packed" | "${format% *}" -dc >"$work/vmlinux" 2>/dev/null || true
    if [ "$(head -c 4 "$work/vmlinux" | od -An -tx1 | tr -d ' ')" = 7f454c46 ]; then
      mv "$work/vmlinux" "$work/out/kernel"
      return
    fi
  done
  cp "$packed" "$work/out/kernel"
}

# Writes image.toml from the lines on standard input, with the digest of the files, and puts all of it into OUTDIR.
finish() {
  # As `sublet image verify` computes it.
  local sums digest
  sums=$(cd "$work/out" && sha256sum "${IMAGE_FILES[@]}")
  digest=$(sha256sum <<<"$sums" | cut -d' ' -f1)
  {
    echo "# Written by the image's build script: how the hypervisor adapter boots it (docs/providing/images.md)."
    cat
    echo "digest = \"sha256:$digest\""
    echo "[sums]"
    awk '{ printf "\"%s\" = \"%s\"\n", $2, $1 }' <<<"$sums"
  } >"$work/out/image.toml"
  chmod 644 "$work"/out/*
  rm -f "$out/.inputs"
  mv -f "$work"/out/* "$out/"
  echo "$inputs" >"$out/.inputs"
}
