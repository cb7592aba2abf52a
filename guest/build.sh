#!/bin/bash
# Builds the guest image that the hypervisor adapter boots, from Debian packages only, in seconds, as any user.
#
#   guest/build.sh [--install] OUTDIR
#
# OUTDIR becomes an image directory: kernel, initrd, base.qcow2, image.toml (read by the adapter) and packages.txt (what
# it was made of). Its name is the image's name, so OUTDIR is IMAGES_DIR/tiny. Nothing is done when OUTDIR is
# complete and this folder has not changed. Files are replaced by renaming, so machines that run keep what they have.
# --install fetches missing tools with apt-get (as root); without it they are named.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=lib.sh
source "$here/lib.sh"

# The tenant's disk starts as this file system and is grown to the lease's size at boot. It is the least that a lease can have.
BASE_DISK_SIZE=1G
# In this order at boot; whatever they depend on comes before them.
MODULES="virtio_pci virtio_blk virtio_net virtio_rng virtio_balloon qemu_fw_cfg button evdev"
# What modprobe finds when it is wanted: for private networks.
MODULES_AT_WILL="wireguard"
# What the guest is made of, beside the kernel and the libraries that these need.
PACKAGES="argon2 busybox-static coreutils dropbear-bin e2fsprogs ipsvd wireguard-tools"
# The same packages give the same image, so that snapshots and migrations find their base at every provider.
FIXED_TIME=1700000000
FIXED_UUID=5b1e7000-0000-4000-8000-000000000001
umask 022
# tool:package that has it
TOOLS="apt-get:apt dpkg-deb:dpkg cpio:cpio lz4:lz4 xz:xz-utils modprobe:kmod depmod:kmod qemu-img:qemu-utils
       mkfs.ext4:e2fsprogs sha256sum:coreutils flock:util-linux awk:mawk grep:grep"

# The versioned package behind linux-image-cloud-amd64, without "linux-image-".
kernel_version() {
  apt-cache depends linux-image-cloud-amd64 2>/dev/null | sed -n 's/.*Depends: linux-image-\(.*-cloud-amd64\)$/\1/p' | head -n 1
}

find_kernel_version() {
  KERNEL_VERSION=$(kernel_version || true)
  if [ -z "$KERNEL_VERSION" ] && [ "$install" = yes ] && [ "$(id -u)" = 0 ]; then
    apt-get update -qq
    KERNEL_VERSION=$(kernel_version || true)
  fi
  [ -n "$KERNEL_VERSION" ] || fail "apt knows no package linux-image-cloud-amd64; as root: apt-get update   (Debian 12 or later, amd64)"
}

# Every package that the guest needs, with the libraries that its programs load.
list_packages() {
  echo "linux-image-$KERNEL_VERSION"
  tr ' ' '\n' <<<"$PACKAGES"
  # It needs only the C library, not the ssh client that its package depends on.
  echo openssh-sftp-server
  apt-cache depends --recurse --no-recommends --no-suggests --no-conflicts --no-breaks --no-replaces --no-enhances $PACKAGES |
    grep -E '^(lib|zlib)'
}

unpack_packages() {
  local sandbox=()
  # Downloading as root otherwise warns that the user _apt may not write to our folder.
  [ "$(id -u)" != 0 ] || sandbox=(-o APT::Sandbox::User=root)
  mkdir -p "$work/debs"
  list_packages | sort -u >"$work/packages"
  (cd "$work/debs" && xargs apt-get download -qq "${sandbox[@]}" <"$work/packages") ||
    fail "apt-get could not download; as root: apt-get update   (then see that the mirror is reachable)"
  unpack_debs "$work"/debs/*.deb
  (cd "$work/debs" && ls -- *.deb) >"$work/out/packages.txt"
}

add_modules() {
  local at_will=$root/lib/modules/$KERNEL_VERSION
  depmod -b "$tree" "$KERNEL_VERSION"
  # shellcheck disable=SC2086
  copy_modules "$root/lib/modules" $MODULES >"$root/lib/modules/order"
  mkdir "$at_will"
  # shellcheck disable=SC2086
  copy_modules "$at_will" $MODULES_AT_WILL >/dev/null
  # It misses lists that only whole systems have.
  depmod -b "$root" "$KERNEL_VERSION" 2>/dev/null
  find "$at_will" -name 'modules.*' ! -name modules.dep -delete
  sort -o "$at_will/modules.dep" "$at_will/modules.dep"
}

make_initrd() {
  local applet
  mkdir -p "$root"/{proc,sys,dev,run,tmp,mnt,data,etc/dropbear,etc/acpi/PWRF,var/log,usr/bin,usr/sbin,usr/lib/x86_64-linux-gnu,usr/lib64}
  mkdir -p -m 700 "$root/root/.ssh"
  ln -s usr/bin usr/sbin usr/lib usr/lib64 "$root/"
  mkdir -p "$root/lib/modules"
  cp "$tree/bin/busybox" "$root/bin/busybox"
  "$tree/bin/busybox" --list | while read -r applet; do
    [ "$applet" = busybox ] || ln -s busybox "$root/bin/$applet"
  done
  cp -L "$tree/lib64/ld-linux-x86-64.so.2" "$root/lib64/"
  add_program usr/sbin/dropbear
  # For scp and sftp, where dropbear looks for it.
  mkdir "$root/usr/lib/openssh"
  add_program usr/lib/openssh/sftp-server
  ln -s openssh/sftp-server "$root/usr/lib/sftp-server"
  add_program usr/sbin/resize2fs
  add_program usr/bin/tcpsvd
  # The one of busybox starts programs as root only; its shell takes this one by its path.
  add_program usr/sbin/chroot
  add_program usr/bin/wg
  # Work for whoever tries how large the machine is.
  add_program usr/bin/argon2
  # What the end of a thread loads: without it, work by two processors is aborted.
  cp -L "$tree/usr/lib/x86_64-linux-gnu/libgcc_s.so.1" "$root/usr/lib/x86_64-linux-gnu/"
  add_modules
  cp "$here/init" "$root/init"
  cp "$here/ssh-door" "$root/usr/sbin/ssh-door"
  cp "$here/prove" "$root/usr/sbin/prove"
  cp "$here/enter" "$root/bin/enter"
  cp "$here/powerdown" "$root/etc/acpi/PWRF/00000080"
  chmod 755 "$root/init" "$root/bin/enter" "$root/usr/sbin/ssh-door" "$root/usr/sbin/prove" "$root/etc/acpi/PWRF/00000080"
  echo 'root:x:0:0:root:/root:/bin/sh' >"$root/etc/passwd"
  echo 'root:*:19000:0:99999:7:::' >"$root/etc/shadow"
  echo 'root:x:0:' >"$root/etc/group"
  printf '%s\n' /bin/sh /bin/enter >"$root/etc/shells"
  printf '%s: files\n' passwd group shadow services protocols networks >"$root/etc/nsswitch.conf"
  echo 'hosts: files dns' >>"$root/etc/nsswitch.conf"
  echo '127.0.0.1 localhost' >"$root/etc/hosts"
  printf '%s\n' '::ctrlaltdel:/bin/poweroff -f' '::shutdown:/bin/sync' >"$root/etc/inittab"
  find "$root" -exec touch -h -d "@$FIXED_TIME" {} +
  # The kernel unpacks LZ4 faster than gzip, and reads only its legacy format.
  (cd "$root" && find . -print0 | sort -z | cpio -0 -o -H newc -R 0:0 --reproducible --quiet | lz4 -l -9 -c) >"$work/out/initrd"
}

make_disk() {
  truncate -s "$BASE_DISK_SIZE" "$work/base.raw"
  E2FSPROGS_FAKE_TIME=$FIXED_TIME mkfs.ext4 -q -L data -m 0 -U "$FIXED_UUID" \
    -E "lazy_itable_init=1,lazy_journal_init=1,hash_seed=$FIXED_UUID" "$work/base.raw"
  qemu-img convert -f raw -O qcow2 "$work/base.raw" "$work/out/base.qcow2"
}

# In a function, so that the file may change while this runs.
main() {
  read_arguments "$@"
  check_tools
  begin "$here/build.sh" "$here/init" "$here/powerdown" "$here/ssh-door" "$here/enter" "$here/prove"
  trap 'rm -rf "$work"' EXIT
  tree=$work/tree root=$work/root
  mkdir -p "$tree" "$root"
  find_kernel_version
  unpack_packages
  make_initrd
  unpack_kernel "$tree/boot/vmlinuz-$KERNEL_VERSION"
  make_disk
  finish <<TOML
name = "tiny"
version = "linux $KERNEL_VERSION"
format = "qcow2"
boot = "kernel"
# Under emulation, the kernel's tests of its own ciphers take a sixth of a boot, and patching itself for one processor a tenth.
cmdline = "cryptomgr.notests noreplace-smp console=ttyS0 quiet panic=5"
user = "root"
min_memory_mib = 96
min_disk_gib = 1
takes_files = true
ready_line = "sublet-guest: ready"
source = "Debian packages, packages.txt"
license = "GPL-2.0 and others, /usr/share/doc/*/copyright of the packages"
TOML
  echo "$out is built: linux $KERNEL_VERSION, initrd $(du -h "$out/initrd" | cut -f1)" >&2
}
main "$@"
exit
