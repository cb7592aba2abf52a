#!/bin/bash
# Builds the image of confidential machines, from Debian packages and the agent, as any user.
#
#   [SUBLET_AGENT=PROGRAM] guest/confidential/build.sh [--install] OUTDIR
#
# PROGRAM is a file named `sublet-guest` or `sublet`; by default the `sublet` on PATH. The same packages and the same program give
# the same bytes, and so the same launch measurement. The unpacked packages stay in OUTDIR/.packages, so a build with another
# agent takes seconds. To take in newer packages, remove OUTDIR. --install fetches missing tools (as root).
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
# shellcheck source=../lib.sh
source "$here/lib.sh"

NAME=confidential MIN_MEMORY_MIB=256 MIN_DISK_GIB=1
INPUTS=("$here"/confidential/{build.sh,initrd-init,init,disk} "$here/ssh-door")
IMAGE_FILES=(base.qcow2 firmware initrd kernel root.img)
MIRROR=${SUBLET_DEBIAN_MIRROR:-http://deb.debian.org}
KEYRING=/usr/share/keyrings/debian-archive-keyring.gpg
SUITE=trixie
# Debian 13 has only OVMF's general build, which boots whatever kernel the host gives it.
FIRMWARE_SUITE=forky
PACKAGES=(argon2 busybox-static cryptsetup-bin dmsetup dropbear-bin e2fsprogs ipsvd wireguard-tools)
# The tools that shape measured bytes come from the same packages, so that the builder's own versions do not matter.
BUILD_PACKAGES=(binutils-x86-64-linux-gnu cpio erofs-utils kmod lz4)
BUILD_TOOLS=(bin/cpio bin/lz4 bin/mkfs.erofs bin/x86_64-linux-gnu-strip sbin/depmod sbin/modprobe sbin/veritysetup)
INITRD_MODULES=(virtio_blk dm-verity erofs)
# The kernel can load no others: each driver is more code that the host can talk to. There is none for virtio-rng.
ROOT_MODULES=(virtio_net qemu_fw_cfg button evdev dm-crypt dm-integrity aegis128 algif_aead overlay wireguard
  sev-guest gcm ghash-generic aesni-intel aegis128-aesni)
KERNEL_OPTIONS=(
  cryptomgr.notests noreplace-smp console=ttyS0 panic=5
  # The host reads and writes the console. An oops would show it registers, and SysRq would take its commands.
  loglevel=0 sysctl.kernel.sysrq=0
  # Randomness comes from RDRAND, and no seed from the host counts.
  random.trust_cpu=on random.trust_bootloader=off
  # The host can inject interrupt 0x80, which would be a system call.
  ia32_emulation=0
  nohibernate
  # 16 MiB of bounce buffers. By default an SNP guest gives them 6% of its memory, which the buyer's check would miss.
  swiotlb=8192
)
FIXED_TIME=1700000000
FIXED_UUID=5b1e7000-0000-4000-8000-000000000002
BLOCK_BYTES=4096
# tool:package that has it
TOOLS="apt-get:apt dpkg-deb:dpkg xz:xz-utils qemu-img:qemu-utils sha256sum:coreutils flock:util-linux awk:mawk grep:grep"
umask 022

find_agent() {
  agent=${SUBLET_AGENT:-$(command -v sublet || true)}
  [ -f "$agent" ] || fail "there is no agent at '$agent': set SUBLET_AGENT to the program sublet or sublet-guest"
  case ${agent##*/} in
    sublet | sublet-guest) ;;
    *) fail "the agent $agent is named neither sublet nor sublet-guest: give it the name that it was built with" ;;
  esac
}

# Runs apt-get or apt-cache on the sources in $work/apt. The system's own sources and packages play no part.
own_apt() {
  "$1" -qq -o "Dir::Etc::SourceList=$work/apt/sources.list" -o Dir::Etc::SourceParts=- -o Dir::Etc::Preferences=/dev/null \
    -o Dir::Etc::PreferencesParts=/dev/null -o "Dir::State::Lists=$work/apt/lists" -o "Dir::State::status=$work/apt/status" \
    -o "Dir::Cache=$work/apt" -o Acquire::Languages=none -o APT::Architectures=amd64 -o "APT::Sandbox::User=$(id -un)" "${@:2}"
}

# use_sources 'ARCHIVE SUITE'…
use_sources() {
  local source
  mkdir -p "$work/apt/lists/partial"
  : >"$work/apt/status"
  for source in "$@"; do echo "deb [signed-by=$KEYRING] $MIRROR/$source main"; done >"$work/apt/sources.list"
  own_apt apt-get update --error-on=any ||
    fail "apt-get could not read $*: see that $MIRROR is reachable, and that debian-archive-keyring is up to date"
}

list_packages() {
  own_apt apt-cache depends linux-image-cloud-amd64 | sed -n 's/.*Depends: \(linux-image-.*-cloud-amd64\)$/\1/p'
  # The sftp server needs only the C library, not the ssh client that its package depends on.
  printf '%s\n' "${PACKAGES[@]}" "${BUILD_PACKAGES[@]}" openssh-sftp-server
  own_apt apt-cache depends --recurse --no-recommends --no-suggests --no-conflicts --no-breaks --no-replaces --no-enhances \
    "${PACKAGES[@]}" "${BUILD_PACKAGES[@]}" | grep -E '^(lib|zlib|openssl-provider)'
}

download() {
  mkdir -p "$work/debs"
  (cd "$work/debs" && own_apt apt-get download "$@") || fail "apt-get could not download: see that $MIRROR is reachable"
}

# Fills `tree`, unless an earlier build has with the same list of packages.
fetch_packages() {
  local wanted names
  wanted="$SUITE $FIRMWARE_SUITE ${PACKAGES[*]} ${BUILD_PACKAGES[*]}"
  [ "$(cat "$tree/.wanted" 2>/dev/null)" != "$wanted" ] || return 0
  rm -rf "$tree"
  mkdir "$tree"
  use_sources "debian $SUITE" "debian-security $SUITE-security"
  list_packages | sort -u >"$work/packages"
  mapfile -t names <"$work/packages"
  download "${names[@]}"
  use_sources "debian $FIRMWARE_SUITE"
  download ovmf-amdsev
  unpack_debs "$work"/debs/*.deb
  rm -rf "$tree"/usr/share/{doc,info,locale,man}
  (cd "$work/debs" && ls -- *.deb) >"$tree/packages.txt"
  depmod -b "$tree" "$(ls "$tree/usr/lib/modules")"
  echo "$wanted" >"$tree/.wanted"
}

# Puts BUILD_TOOLS first on PATH, each run by the loader and with the libraries of `tree`.
use_build_tools() {
  local tool
  mkdir "$work/tools"
  for tool in "${BUILD_TOOLS[@]}"; do
    printf '#!/bin/bash\nexec %q --library-path %q %q "$@"\n' \
      "$tree/lib64/ld-linux-x86-64.so.2" "$tree/usr/lib/x86_64-linux-gnu" "$tree/usr/$tool" >"$work/tools/${tool##*/}"
  done
  chmod 755 "$work"/tools/*
  PATH=$work/tools:$PATH
}

# OVMF's general build has the table's entry too, but with the address 0. It would measure no kernel.
add_firmware() {
  local entry
  cp "$tree/usr/share/ovmf/OVMF.amdsev.fd" "$work/out/firmware"
  # Address, size, the entry's length, and the GUID 7255371f-3a3b-4b04-927b-1da6efa8d454.
  entry=$(tail -c 4096 "$work/out/firmware" | od -An -v -tx1 | tr -d ' \n' | grep -oE '.{16}1a001f3755723b3a044b927b1da6efa8d454' || true)
  case $entry in '' | 00000000*) fail "the firmware has no table of kernel hashes: take another version of ovmf-amdsev" ;; esac
}

# Begins a file system in the folder $1, which becomes `root`: busybox and the loader.
begin_root() {
  local applet
  root=$1
  mkdir -p "$root"/{proc,sys,dev,mnt,usr/bin,usr/sbin,usr/lib/x86_64-linux-gnu,usr/lib/modules,usr/lib64}
  ln -s usr/bin usr/sbin usr/lib usr/lib64 "$root/"
  cp "$tree/bin/busybox" "$root/bin/busybox"
  for applet in $("$tree/bin/busybox" --list); do
    [ "$applet" = busybox ] || ln -s busybox "$root/bin/$applet"
  done
  cp -L "$tree/lib64/ld-linux-x86-64.so.2" "$root/lib64/"
}

make_initrd() {
  begin_root "$work/initrd"
  add_program usr/sbin/dmsetup
  # That one is optional, and fails to load without SSE 4.2.
  copy_modules "$root/lib/modules" "${INITRD_MODULES[@]}" | grep -v crc32c-intel >"$root/lib/modules/order"
  install -m 755 "$here/confidential/initrd-init" "$root/init"
  find "$root" -exec touch -h -d "@$FIXED_TIME" {} +
  (cd "$root" && find . -print0 | sort -z | cpio -0 -o -H newc -R 0:0 --reproducible --quiet | lz4 -l -9 -c) >"$work/out/initrd"
}

add_agent() {
  local program=$root/usr/sbin/sublet-guest
  if [ "${agent##*/}" = sublet ]; then
    printf '#!/bin/sh\nexec /usr/lib/sublet/sublet guest-agent "$@"\n' >"$program"
    chmod 755 "$program"
    program=$root/usr/lib/sublet/sublet
  fi
  x86_64-linux-gnu-strip -o "$program" "$agent"
  chmod 755 "$program"
  add_libraries "$program"
}

add_root_modules() {
  local modules=$root/lib/modules/$KERNEL_VERSION
  mkdir "$modules"
  copy_modules "$modules" "${ROOT_MODULES[@]}" >/dev/null
  # It misses lists that only whole systems have.
  depmod -b "$root" "$KERNEL_VERSION" 2>/dev/null
  find "$modules" -name 'modules.*' ! -name modules.dep ! -name modules.alias -delete
  sort -o "$modules/modules.dep" "$modules/modules.dep"
  sort -o "$modules/modules.alias" "$modules/modules.alias"
  # Where the kernel looks for it.
  ln -s ../bin/busybox "$root/usr/sbin/modprobe"
}

add_settings() {
  echo 'root:x:0:0:root:/root:/bin/sh' >"$root/etc/passwd"
  echo 'root:*:19000:0:99999:7:::' >"$root/etc/shadow"
  echo 'root:x:0:' >"$root/etc/group"
  echo /bin/sh >"$root/etc/shells"
  printf '%s: files\n' passwd group shadow services protocols networks >"$root/etc/nsswitch.conf"
  echo 'hosts: files dns' >>"$root/etc/nsswitch.conf"
  echo '127.0.0.1 localhost' >"$root/etc/hosts"
  echo 'nameserver 10.0.2.3' >"$root/etc/resolv.conf"
  install -m 600 /dev/null "$root/etc/sublet/environment"
  cp "$tree/etc/mke2fs.conf" "$root/etc/"
  # What acpid runs for the power button.
  printf '#!/bin/sh\nexec poweroff\n' >"$root/etc/acpi/PWRF/00000080"
  chmod 755 "$root/etc/acpi/PWRF/00000080"
}

# A recipe that sources this one adds its files to `root` here.
extend_root() { :; }

make_root() {
  local program
  begin_root "$work/root"
  mkdir -p "$root"/{run,tmp,data,root/.ssh,mnt/disk,mnt/root,etc/{dropbear,sublet,acpi/PWRF},var/log,usr/lib/{openssh,sublet}}
  chmod 700 "$root/root" "$root/root/.ssh"
  chmod 1777 "$root/tmp"
  for program in sbin/{cryptsetup,dmsetup,mkfs.ext4,dropbear} bin/{dropbearkey,tcpsvd,wg,argon2} lib/openssh/sftp-server; do
    add_program "usr/$program"
  done
  ln -s openssh/sftp-server "$root/usr/lib/sftp-server"
  # Loaded at run time: by the end of a thread, and by cryptsetup.
  cp -L "$tree/usr/lib/x86_64-linux-gnu/libgcc_s.so.1" "$root/usr/lib/x86_64-linux-gnu/"
  install -D -m 644 {"$tree","$root"}/usr/lib/x86_64-linux-gnu/ossl-modules/legacy.so
  install -m 755 "$here"/confidential/{init,disk} "$root/usr/lib/sublet/"
  install -m 755 "$here/ssh-door" "$root/usr/sbin/"
  add_agent
  add_root_modules
  add_settings
  extend_root
  # Not compressed: under emulation, reading more is faster than unpacking.
  env -u SOURCE_DATE_EPOCH mkfs.erofs --quiet -b "$BLOCK_BYTES" -T "$FIXED_TIME" -U "$FIXED_UUID" --all-root -x -1 \
    "$work/out/root.img" "$root"
}

# Appends the hash tree to root.img, and sets `verity` to the options that pin it. There is no superblock, which nothing would verify.
add_verity() {
  local image=$work/out/root.img bytes
  bytes=$(stat -c %s "$image")
  veritysetup format --no-superblock --salt=- --hash=sha256 --data-block-size="$BLOCK_BYTES" --hash-block-size="$BLOCK_BYTES" \
    --data-blocks=$((bytes / BLOCK_BYTES)) --hash-offset="$bytes" --root-hash-file="$work/root-hash" "$image" "$image" >/dev/null
  verity="sublet.root_blocks=$((bytes / BLOCK_BYTES)) sublet.root_hash=$(cat "$work/root-hash")"
}

# In a function, so that the file may change while this runs.
main() {
  read_arguments "$@"
  check_tools
  find_agent
  begin "${INPUTS[@]}" "$agent" <(echo "${agent##*/}")
  trap 'rm -rf "$work"' EXIT
  # Folders would inherit it from OUTDIR.
  chmod g-s "$work"
  tree=$out/.packages
  use_build_tools
  fetch_packages
  KERNEL_VERSION=$(ls "$tree/usr/lib/modules")
  cp "$tree/packages.txt" "$work/out/"
  cp "$tree/boot/vmlinuz-$KERNEL_VERSION" "$work/out/kernel"
  add_firmware
  make_initrd
  make_root
  add_verity
  qemu-img create -q -f qcow2 "$work/out/base.qcow2" 1G
  finish <<TOML
name = "$NAME"
version = "linux $KERNEL_VERSION"
format = "qcow2"
boot = "kernel"
cmdline = "${KERNEL_OPTIONS[*]} $verity"
user = "root"
min_memory_mib = $MIN_MEMORY_MIB
min_disk_gib = $MIN_DISK_GIB
confidential = true
takes_files = true
ready_line = "sublet-guest: ready"
source = "Debian packages, packages.txt"
license = "GPL-2.0 and others, /usr/share/doc/*/copyright of the packages"
TOML
  echo "$out is built: linux $KERNEL_VERSION, root $(du -h "$out/root.img" | cut -f1)" >&2
}
[ "${BASH_SOURCE[0]}" != "$0" ] || main "$@"
