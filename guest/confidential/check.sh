#!/bin/bash
# Builds `confidential` twice, in different folders, and fails unless all bytes are the same.
#
#   [SUBLET_AGENT=PROGRAM] guest/confidential/check.sh
set -euo pipefail
recipe=$(dirname "${BASH_SOURCE[0]}")/build.sh

fail() { echo "confidential: $1" >&2; exit 1; }

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
first=$work/first second=$work/another/folder
"$recipe" "$first"
(umask 077 && TZ=Asia/Tokyo "$recipe" "$second")
cmp -s {"$first","$second"}/packages.txt || fail "Debian's packages have changed between the builds: run this again"
diff --recursive --brief --exclude='.*' "$first" "$second" >&2 || fail "the same packages and agent have made different bytes"
echo "confidential: the same bytes twice, $(sed -n 's/^digest = "\(.*\)"/\1/p' "$first/image.toml")"
