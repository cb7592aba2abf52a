#!/bin/bash
# The agent of a workload's machine: install REVISION BYTES [CONTAINER] | job | prepare
#
# `install` has a bundle of BYTES on stdin. It has systemd run `job` now and at each boot. The machine ends with CONTAINER.
# docs/design/workloads.md describes bundles.
set -euo pipefail
export LC_ALL=C HOME=/root DOCKER_CONFIG=/var/lib/sublet/bundle/docker
readonly STATE=/run/sublet-state LIVE=/srv/sublet UNIT=sublet-workload.service
# Seconds for which a created container waits for the client that starts it.
readonly ATTACH_LIMIT=300

# Unpacks stdin into `incoming`. tar alone accepts an archive that was cut off between two entries.
receive() {
  local copied
  rm -rf incoming
  mkdir incoming
  if ! copied=$({ dd bs=64k 2>&3 | { tar -xpf - --numeric-owner -C incoming && cat >/dev/null; }; } 3>&1); then return 1; fi
  [[ $copied == *$'\n'"$1 bytes"* ]] || fail "the bundle has arrived only in part"
}

install() {
  [[ -d /var/lib/sublet ]] || mkdir -m 700 /var/lib/sublet
  cd /var/lib/sublet
  # The node repeats a delivery that has taken too long, although it may still be running.
  exec 9>/run/sublet-delivery && flock 9
  if [[ -e revision && $(<revision) == "$1" ]]; then return 0; fi
  receive "$2"
  # The unit needs it after a boot too.
  write_file agent.sh <"$AGENT"
  if [[ -e /etc/systemd/system/$UNIT ]]; then systemctl stop $UNIT 2>/dev/null || true; fi
  rm -rf bundle revision exit log $STATE /run/sublet-containers /run/sublet-unsaved
  mv incoming bundle
  echo "${3:-}" >container
  cat >/etc/systemd/system/$UNIT <<F
[Unit]
Description=Containers of Sublet
Wants=docker.service
After=docker.service
[Service]
ExecStart=/bin/bash /var/lib/sublet/agent.sh job
OOMScoreAdjust=-500
OOMPolicy=continue
F
  # `systemctl enable` would reload systemd, which is slow.
  ln -sf ../$UNIT /etc/systemd/system/multi-user.target.wants/
  sync
  systemctl start --no-block $UNIT
  # Last: without it, the node sends the bundle again.
  echo "$1" >revision
}

# The checksums of the regular files among the paths on stdin. Each record has 34 bytes before its path.
checksums() { xargs -0r sh -c 'find "$@" -maxdepth 0 -type f -exec md5sum -z {} + 2>/dev/null; :' - | sort -z; }

paths() { cut -z -c35- | sort -zu; }

# Applies what has changed in `files` since the last bundle to the bind mounts. What only containers have changed stays.
synchronise() {
  local new=$1 live=$2 sent=$3 conflicts=$4
  mkdir -p "$new" "$live" && touch "$sent"
  (cd "$new" && find . -print0 | checksums && find . -mindepth 1 -printf '%32m  %p\0') | sort -z >"$sent.new"
  # Links have no checksum.
  { comm -z -13 "$sent" "$sent.new"; (cd "$new" && find . -type l -printf '%34s%p\0'); } | paths >"$sent.changed"
  (cd "$live" && checksums <"$sent.changed" | comm -z -23 - <(sort -z "$sent" "$sent.new") | paths) >"$sent.conflicts"
  if [[ -s $sent.conflicts ]]; then
    mkdir -p "$conflicts"
    (cd "$live" && xargs -0 cp -a --parents -t "$conflicts" <"$sent.conflicts")
    echo "warning: files were changed on both sides; the machine's versions are kept in $conflicts"
  fi
  # In place, because a bind mount of a file follows its inode.
  tar -C "$new" --null --no-recursion -T "$sent.changed" -cf - | tar -C "$live" --overwrite --numeric-owner -xpf -
  comm -z -23 <(paths <"$sent") <(paths <"$sent.new") |
    (cd "$live" && checksums | comm -z -12 - "$sent" | paths | xargs -0r rm -f)
  mv "$sent.new" "$sent"
}

prepare() {
  [[ ! -e bundle/prepared ]] || return 0
  load_images ''
  # It starts some thirty processes, which takes seconds under emulation.
  if [[ -d bundle/files || -s sent ]]; then
    synchronise "$PWD/bundle/files" $LIVE "$PWD/sent" "$PWD/conflicts/$(date +%F-%H%M%S)"
  fi
  sync && touch bundle/prepared
  rm -rf bundle/files
}

# Empty for a container that was removed. A daemon that does not answer says nothing about it.
state_of() { docker ps --all --filter "name=^$1\$" --format '{{.State}}' 2>/dev/null || echo unknown; }

has_ended() { [[ $(state_of "$1") =~ ^(exited|dead|)$ ]]; }

# Returns when the container has ended for good. A shutdown stops this script before Docker, so it is no such end.
watch() {
  local began=$SECONDS
  # Twice, because `docker restart` passes through `exited`.
  until has_ended "$1" && sleep 2 && has_ended "$1"; do
    echo ready >$STATE
    if ((SECONDS - began > ATTACH_LIMIT)) && [[ $(state_of "$1") == created ]]; then
      echo "no client has attached to the container"
      return 1
    fi
    docker wait "$1" >/dev/null 2>&1 || true
    sleep 1
  done
  # An attached client holds the lock until it has all output.
  flock /run/sublet-attached true
  docker logs --tail 40 "$1" || true
  echo "exited $(docker inspect --format '{{.State.ExitCode}} {{.State.OOMKilled}}' "$1" || echo 137 false)" >exit.new
  mv exit.new exit
}

job() {
  local container
  cd /var/lib/sublet
  container=$(<container)
  [[ ! -e exit ]] || return 0
  exec >log 2>&1
  # In shells of their own, because a condition turns `set -e` off.
  if ! { bash agent.sh prepare && (cd bundle && bash -e start) && touch has_run && sync has_run; }; then
    echo failed >$STATE
  elif [[ -z $container ]]; then
    echo ready >$STATE
  else
    watch "$container" || echo failed >$STATE
  fi
}
