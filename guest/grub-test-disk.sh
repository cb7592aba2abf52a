#!/bin/bash
# Builds a test disk that boots the system of `tiny` through GRUB, by BIOS and by UEFI. Any user can, in seconds.
#
#   guest/grub-test-disk.sh TINY OUTDIR
#
# TINY is the image that build.sh makes. OUTDIR gets disk.raw, which is kept until TINY or this script changes.
set -euo pipefail
(($# == 2)) || { echo "usage: $0 TINY OUTDIR" >&2; exit 2; }
mkdir -p "$2"
tiny=$(realpath "$1") out=$(realpath "$2")
exec 9>"$out/.lock"
flock 9
inputs=$(cat "$0" "$tiny/image.toml" | sha256sum)
[[ ! -s $out/disk.raw || $(cat "$out/.inputs" 2>/dev/null) != "$inputs" ]] || exit 0
work=$(mktemp -d "$out/.build.XXXXXX")
trap 'rm -rf "$work"' EXIT
cd "$work"

# GRUB is unpacked, not installed, to leave the host's boot loader alone. It needs the packed kernel, which TINY lacks.
version=$(sed -n 's/^version = "linux \(.*\)"$/\1/p' "$tiny/image.toml")
apt-get download -qq -o "APT::Sandbox::User=$(id -un)" \
  grub-common grub-pc-bin grub-efi-amd64-bin libdevmapper1.02.1 mtools "linux-image-$version" ||
  { echo "$0: apt-get could not download; as root: apt-get update, then remove $tiny and build it again" >&2; exit 1; }
for deb in ./*.deb; do dpkg-deb -x "$deb" tree; done
export PATH=$work/tree/usr/bin:$PATH LD_LIBRARY_PATH=$work/tree/lib/x86_64-linux-gnu:$work/tree/usr/lib/x86_64-linux-gnu

mkdir -p files/EFI/BOOT
cp "tree/boot/vmlinuz-$version" files/kernel
cp "$tiny/initrd" tree/usr/share/grub/ascii.pf2 files/
# The prompt stands for the getty of a cloud image.
cat >files/grub.cfg <<'GRUB'
loadfont /ascii.pf2
if terminal_output gfxterm; then set video=yes; else set video=no; fi
linux /kernel grub_video=$video cryptomgr.notests console=ttyS0 quiet rdinit=/bin/sh -- -c "echo -n grub login:; exec /init"
initrd /initrd
boot
GRUB
make_grub() {
  grub-mkimage --directory="tree/usr/lib/grub/$1" --format="$1" --output="$2" --prefix='(,msdos1)/' \
    part_msdos fat normal linux all_video gfxterm "${@:3}"
}
make_grub i386-pc core.img biosdisk
make_grub x86_64-efi files/EFI/BOOT/BOOTX64.EFI

# The boot sector has one EFI system partition of 32 MiB at 1 MiB. GRUB's core for BIOS lies between the two.
{
  head -c 446 tree/usr/lib/grub/i386-pc/boot.img
  printf '\x80\x00\x02\x00\xef\xff\xff\xff\x00\x08\x00\x00\x00\x00\x01\x00'
  head -c 48 /dev/zero
  printf '\x55\xaa'
  cat core.img
} >disk.raw
truncate -s 33M disk.raw
mformat -i disk.raw@@1M -T 65536 -h 64 -s 32 ::
mcopy -i disk.raw@@1M -s files/* ::
mv disk.raw "$out/"
echo "$inputs" >"$out/.inputs"
