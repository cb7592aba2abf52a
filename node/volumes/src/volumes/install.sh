#!/bin/sh
# Runs as root in a machine, and lets storage providers ask it for backups of one volume. The node sends it with the variables
# below, and a line `admit COPY KEY` for each provider. docs/design/volumes.md describes the exchange.
set -eu
: "${NAME:?}" "${LOGIN:?}" "${AGENT:?}" "${COPIES?}"
DIR=/var/lib/sublet-volumes/unattended
umask 077
mkdir -p "$DIR/volumes/$NAME"
cd $DIR

write() { cat >"$1.$$" && sync "$1.$$" && mv "$1.$$" "$1"; }

# The forced command. It gets the hash of the provider's key, and the provider's order: COPY MARK SNAPSHOT.
write login <<'END'
case $2 in *[!0-9a-fx\ ]*) exit 1 ;; esac
echo "$2" | grep -Eqx '[0-9a-f]{64} 0x[0-9a-f]{16} [0-9a-f]{64}' || exit 1
for copy in "${0%/*}"/volumes/*/"${2%% *}"; do
  if grep -qsxF "$1" "$copy/key"; then exec sh "$copy/../agent" $2; fi
done
exit 1
END

# restic starts this as its rclone. It leads to the login's standard streams.
write bridge <<'END'
cat <&5 &
exec >&6
cat
kill $! 2>/dev/null
exit 0
END

cd "volumes/$NAME"
printf %s "$AGENT" | write agent
for copy in */; do
  case $COPIES in *"${copy%/}"*) continue ;; esac
  btrfs subvolume delete "$DIR/../pool/$NAME/frozen-${copy%/}" >/dev/null 2>&1 || true
  rm -rf "./$copy"
done

admit() {
  hash=$(echo "$2" | sha256sum | cut -c-64)
  mkdir -p "$1"
  echo "$hash" | write "$1/key"
  as_root=
  [ "$LOGIN" = root ] || as_root="sudo -n "
  line="restrict,command=\"${as_root}sh $DIR/login $hash \\\"\$SSH_ORIGINAL_COMMAND\\\"\" $2 sublet-storage"
  keys=$(getent passwd "$LOGIN" | cut -d: -f6)/.ssh/authorized_keys
  grep -qxF "$line" "$keys" || printf '\n%s\n' "$line" >>"$keys"
}
