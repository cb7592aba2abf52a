#!/bin/bash
# Builds `debian-12` once more as an ordinary user, and fails unless it is the same as the one in IMAGEDIR, and small enough.
#
#   guest/debian-12/check.sh IMAGEDIR
set -euo pipefail
image=${1:?usage: guest/debian-12/check.sh IMAGEDIR}
MOST_BYTES=250000000

fail() { echo "debian-12: $1" >&2; exit 1; }

again=$(mktemp -d)
trap 'rm -rf "$again"' EXIT
# mktemp's mode 0700 is also that of a home on Debian.
if [ "$(id -u)" = 0 ]; then
  "$(dirname "$0")/build-as-user.sh" "$again"
else
  "$(dirname "$0")/build.sh" "$again/debian-12"
fi
cmp -s {"$image","$again/debian-12"}/packages.txt || fail "Debian has newer packages than $image: remove it, and run this again"
for file in base.qcow2 initrd kernel; do
  cmp {"$image","$again/debian-12"}/$file || fail "the same packages have made another $file"
done
bytes=$(stat -c %s "$image/base.qcow2")
((bytes <= MOST_BYTES)) || fail "its disk has $bytes bytes, more than $MOST_BYTES"
echo "debian-12: the same bytes twice; its disk has $((bytes / 1000000)) MB"
