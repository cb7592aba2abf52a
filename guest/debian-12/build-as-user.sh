#!/bin/bash
# For tests that run as root: builds HOME/debian-12 as an ordinary user whose home, TMPDIR and umask are private.
#
#   guest/debian-12/build-as-user.sh HOME
#
# HOME is an empty folder. The user is `nobody`, with subordinate ids that exist only in this script's mount namespace.
set -euo pipefail
home=$(realpath "${1:?usage: guest/debian-12/build-as-user.sh HOME}")
[[ -z $(ls -A "$home") ]] || { echo "$0: $home is not empty; name a new folder" >&2; exit 2; }
cp -r "$(dirname "$0")/.." "$home/guest"
mkdir "$home/tmp"
chown -R nobody: "$home"
chmod 700 "$home"
cd "$home"
install -m 644 <(echo nobody:100000:65536) ids
umask 077
HOME=$home TMPDIR=$home/tmp USER=nobody LOGNAME=nobody exec unshare --mount sh -ec '
  mount --bind ids /etc/subuid
  mount --bind ids /etc/subgid
  exec setpriv --reuid nobody --regid nogroup --clear-groups guest/debian-12/build.sh debian-12'
