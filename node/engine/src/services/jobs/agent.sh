#!/bin/sh
# Runs a job's tasks in one machine, in the current folder. It needs no more than BusyBox.
# docs/design/workloads.md describes the protocol.
set -u
root=$PWD
readonly LOG_BYTES=32768 BLOCK=1048576

# Copies exactly $1 bytes. `head` may read beyond them.
take() {
  [ "$1" -lt $BLOCK ] || dd bs=$BLOCK count=$(($1 / BLOCK)) iflag=fullblock
  [ $(($1 % BLOCK)) = 0 ] || dd bs=$(($1 % BLOCK)) count=1 iflag=fullblock
}

# Reads a line into $word. Backslashes and line ends in it are octal escapes.
read_word() {
  IFS= read -r word || return
  case $word in *\\*) word=$(printf '%b.' "$word") && word=${word%.} ;; esac
}

# put SHA256-BYTES
put() {
  take "${1#*-}" | { cat >"part.$$" || cat >/dev/null; }
  if [ "$(sha256sum <"part.$$")" = "${1%-*}  -" ]; then mv "part.$$" "blobs/$1"; else rm -f "part.$$"; fi
}

# unpack BLOB IMAGE, either of which may be `-`
unpack() {
  rm -rf bundle && mkdir -p bundle/files || return
  if [ "$1" != - ]; then
    [ -e "blobs/$1" ] || { echo "no space left for the shared files and the image" && return 1; }
    tar -xf "blobs/$1" -C bundle && rm "blobs/$1" && chmod -R a+rX bundle/files || return
  fi
  if [ -d bundle/certs.d ]; then mkdir -p /etc/docker && cp -r bundle/certs.d /etc/docker/; fi
  if [ -e bundle/images.tar ]; then
    docker load --quiet --input bundle/images.tar && rm bundle/images.tar
  elif [ "$2" != - ]; then
    docker --config bundle/docker pull --quiet -- "$2"
  fi
}

prepare() {
  echo $$ >preparing
  if unpack "$@" </dev/null >log 2>&1 && sync && touch prepared; then
    echo ready
  else
    printf 'unfit %s\n' "$(tail -c 500 log | tr '\n' ' ')"
  fi >&3
  rm preparing
}

# enqueue ATTEMPT BLOB COUNT, followed by the input's name, the path for standard output, and COUNT words
enqueue() {
  mkdir -m 777 "tasks/$1" "tasks/$1/work" "tasks/$1/work/in" "tasks/$1/work/out" && read_word || exit
  # A container cannot change its input, so it needs no copy.
  if [ "$JOB_KIND" = container ]; then place='ln'; else place='cp'; fi
  [ "$2" = - ] || $place "blobs/$2" "tasks/$1/work/in/$word" || touch "tasks/$1/full"
  left=$3
  while [ "$left" -ge 0 ]; do
    IFS= read -r word && printf '%s\n' "$word" || exit
    left=$((left - 1))
  done >"tasks/$1/words"
  : >"queue/$1"
  echo 1<>wake
}

end_task() { read -r pid <"$1/pid" && kill -KILL "-$pid"; }

drop() {
  [ -e "tasks/$1/summary" ] || { mv "tasks/$1" "dropped.$1" && end_task "dropped.$1"; }
  rm -rf "queue/$1" "tasks/$1" "dropped.$1"
}

# The only writer to the node. An event is a line for it, or an attempt that may have a result.
send() {
  while read -r event; do
    case $event in
      [0-9]*) { read -r summary <"tasks/$event/summary" && echo "result $event $summary" && cat; } <"tasks/$event/tar" ;;
      *) printf '%s\n' "$event" ;;
    esac
  done
}

# Once for each boot. What an earlier boot has left may be incomplete.
start_workers() {
  read -r boot </proc/sys/kernel/random/boot_id
  [ ! -e "boot.$boot" ] || return 0
  rm -rf tasks queue blobs wake preparing && mkdir tasks queue blobs && mkfifo wake || exit
  exec 4<>wake
  for _ in $(seq "$1"); do setsid sh agent.sh work <&4 4<&- >/dev/null 2>&1 & done
  : >"boot.$boot"
}

# session SLOTS KIND TIMEOUT MAX_BYTES
session() {
  export JOB_KIND="$2" JOB_TIMEOUT="$3" JOB_MAX_BYTES="$4"
  start_workers "$1"
  # An earlier session may not have noticed its end. It gets no more events, and takes no more orders.
  rm -f events part.* && mkfifo events && echo $$ >session || exit
  exec 2>/dev/null
  send <events &
  exec 3>events
  while sleep 10 >&- 3>&- && kill -0 $$; do echo alive; done >&3 &
  trap 'kill $!' EXIT
  while [ ! -e prepared ] && read -r pid <preparing && kill -0 "$pid"; do sleep 1; done
  for path in blobs/*; do [ ! -e "$path" ] || echo "blob ${path#*/}"; done >&3
  for path in tasks/*; do
    if [ -e "queue/${path#*/}" ] || [ -e "$path/taken" ]; then echo "has ${path#*/}"; else rm -rf "$path"; fi
  done >&3
  if [ -e prepared ]; then echo ready; else echo empty; fi >&3
  for path in tasks/*; do [ ! -e "$path/summary" ] || echo "${path#*/}"; done >&3
  while read -r order a b c && read -r current <session && [ "$current" = $$ ]; do
    case $order in
      put) put "$a" ;;
      evict) rm -f "blobs/$a" ;;
      prepare) prepare "$a" "$b" ;;
      run) enqueue "$a" "$b" "$c" ;;
      drop) drop "$a" ;;
    esac
  done
}

# Becomes the task's program. Its words are never evaluated.
task() {
  echo $$ >"tasks/$1/pid" && cd "tasks/$1" || exit
  # The kernel ends a task before the agent.
  echo 500 >/proc/self/oom_score_adj
  if [ "$JOB_TIMEOUT" != 0 ]; then ( (sleep "$JOB_TIMEOUT" && touch timeout && kill -KILL 0) &); fi
  unset JOB_KIND JOB_TIMEOUT JOB_MAX_BYTES
  set --
  while read_word; do set -- "$@" "$word"; done <words
  cd work || exit
  [ -z "$1" ] || exec >"$1"
  shift
  exec "$@"
}

pack() { tail -c $LOG_BYTES printed >log && tar -cf tar log "$@" && bytes=$(stat -c %s tar); }

finish() {
  for cause in full timeout; do [ ! -e $cause ] || status=$cause; done
  [ "$status" != 0 ] || { { mv work/out . || mkdir out; } && pack out; } || status=full
  [ "$status" != 0 ] || [ "$bytes" -le "$JOB_MAX_BYTES" ] || status=large
  if [ "$status" != 0 ]; then
    rm -rf work out tar
    pack || { true >printed && pack; } || return
  fi
  sum=$(sha256sum <tar) && echo "$status $bytes ${sum%% *}" >summary
}

# Takes the first task that no other worker has taken, as $attempt.
claim() {
  while set -- queue/* && [ "$1" != "queue/*" ]; do
    attempt=${1#*/}
    mv "$1" "tasks/$attempt/taken" && return
    rm -f "$1" || return
  done
  return 1
}

# Each line of its input stands for one task in the queue.
work() {
  while read -r _; do
    claim || continue
    [ -e "tasks/$attempt/full" ] || setsid sh agent.sh task "$attempt" </dev/null >"tasks/$attempt/printed" 2>&1
    status=$?
    end_task "tasks/$attempt"
    [ "$JOB_KIND $status" != "container 137" ] || docker rm --force "task-$attempt" </dev/null
    event=$attempt
    # One that was dropped has no result.
    { cd "tasks/$attempt" && finish; } || [ ! -d "$root/tasks/$attempt" ] || event="unfit its disk is full"
    cd "$root" || exit
    [ ! -p events ] || echo "$event" 1<>events
  done
}

"$@"
