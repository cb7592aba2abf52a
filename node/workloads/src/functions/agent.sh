#!/bin/sh
# Keeps a function's server running in one machine, in the current folder. It needs no more than BusyBox.
#
# The node writes `start`, which becomes the server, and may write `bundle.tar`.
set -u
readonly LOG_BYTES=16777216 STOP_SECONDS=5
read -r boot </proc/sys/kernel/random/boot_id

# prepare IMAGE, which may be empty
prepare() {
  rm -rf bundle && mkdir -p bundle/files || return
  if [ -e bundle.tar ]; then tar -xf bundle.tar -C bundle && rm bundle.tar && chmod -R a+rX bundle/files || return; fi
  if [ -d bundle/certs.d ]; then mkdir -p /etc/docker && cp -r bundle/certs.d /etc/docker/; fi
  if [ -e bundle/images.tar ]; then
    docker load --quiet --input bundle/images.tar && rm bundle/images.tar
  elif [ -n "$1" ]; then
    docker --config bundle/docker pull --quiet -- "$1"
  fi
}

# supervise IMAGE
supervise() {
  echo $$ >"pid.$boot"
  prepare "$1" || { echo unfit >state && return; }
  while sleep 10; do
    [ "$(stat -c %s log)" -lt $LOG_BYTES ] || { tail -n 100 log >log.old && cat log.old >log; }
  done &
  exits=0
  echo started >state
  while :; do
    # The kernel ends the server before the agent.
    (echo 500 >/proc/self/oom_score_adj && cd bundle/files && exec sh ../../start)
    echo "exited $? $((exits += 1))" >state
    sleep 1
  done
}

# Ends the last revision's server, so that its answers cannot pass for the next one's.
stop() {
  if [ -e "pid.$boot" ] && read -r pid <"pid.$boot" && kill -TERM "-$pid"; then
    for _ in $(seq $STOP_SECONDS); do ! kill -0 "-$pid" || sleep 1; done
    kill -KILL "-$pid"
  fi
  [ ! -e log ] || docker rm --force function
  rm -f pid.* revision.* state log
}

# install REVISION IMAGE
install() {
  stop >/dev/null 2>&1
  setsid sh agent.sh supervise "$2" </dev/null >>log 2>&1 &
  echo "$1" >"revision.$boot"
}

# The revision of this boot, the state, and the end of the log. The node takes 16 KiB at most.
report() {
  read -r revision <"revision.$boot" || return 0
  read -r progress <state || progress=preparing
  printf '%s\n' "$revision" "$progress"
  tail -c 12000 log
}

"$@"
