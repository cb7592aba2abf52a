#!/bin/bash
# For tests that run as root: builds HOME/debian-12 as an ordinary user whose home, TMPDIR and umask are private.
#
#   guest/debian-12/build-as-user.sh HOME
#
# HOME is an empty folder.
set -euo pipefail
home=$(realpath "${1:?usage: guest/debian-12/build-as-user.sh HOME}")
[[ -z $(ls -A "$home") ]] || { echo "$0: $home is not empty; name a new folder" >&2; exit 2; }
cp -r "$(dirname "$0")/.." "$home/guest"
mkdir "$home/tmp"
chown -R nobody: "$home"
chmod 700 "$home"
as_nobody=$(realpath "$(dirname "$0")/../../scripts/as-nobody")
cd "$home"
umask 077
HOME=$home TMPDIR=$home/tmp exec "$as_nobody" guest/debian-12/build.sh debian-12
