#!/bin/sh
# The agent that runs a job's tasks in one machine. It needs no more than BusyBox. docs/design/workloads.md describes the protocol.
# A process takes milliseconds under emulation, so few are started for each task.
set -u
readonly LOG_BYTES=32768 BLOCK=1048576 CGROUPS=/sys/fs/cgroup SHARED=bundle/files CONTAINER_MARK=/run/systemd/container
# With fewer free blocks the disk counts as full. A home of more KiB is not copied for each task.
readonly MIN_BLOCKS=1024 MAX_HOME=4096

# Reads a line into $word. Backslashes and line ends in it are octal escapes.
read_word() {
  IFS= read -r word || return
  case $word in *\\*) word=$(printf '%b.' "$word") && word=${word%.} ;; esac
}

# Becomes the task's program. Its words are never evaluated.
launch() {
  cd "$1" || exit
  unset JOB_KIND JOB_TIMEOUT JOB_MAX_BYTES
  set --
  while read_word; do set -- "$@" "$word"; done <words
  cd work || exit
  [ -z "$1" ] || exec >"$1"
  shift
  exec "$@"
}

# Makes the shared files read-only. A second mount of them shows that this namespace has it done.
protect() {
  # shellcheck disable=SC3013 # All shells have it.
  [ protected -ef $SHARED ] ||
    { mount -o bind $SHARED $SHARED && mount -o remount,bind,ro $SHARED $SHARED && mount -o bind $SHARED protected; }
}

# Process 1 of a task. Its end ends all the others, and it stays because the kernel would shield the program from signals.
confine() {
  protect || return
  if [ -e large_home ]; then cp -a own "$1/own"; else cp -aH own /root "$1" && mount -o bind "$1/root" /root; fi || return
  for path in /tmp /var/tmp; do [ ! -d $path ] || mount -o bind "$1/own$path" $path || return; done
  [ ! -d /dev/shm ] || mount -t tmpfs shm /dev/shm || return
  setsid sh "$AGENT" launch "$1" || return
}

# isolate FOLDER [setsid]
isolate() { exec ${2:+"$2"} unshare -m -p -i -f --mount-proc sh "$AGENT" confine "$1"; }

# Leads a task's process group, in which the timer is ended with the task.
lead() {
  # A drop may have come before the group existed. Nothing would end the timer then.
  [ -e "$1/pid" ] || exit
  if [ "$JOB_TIMEOUT" != 0 ]; then ( (sleep "$JOB_TIMEOUT" && touch "$1/timeout" && kill -KILL 0) &); fi
  [ ! -e isolates ] || isolate "$1"
  launch "$1"
}

# These verbs start for each task, so their shells do not parse the rest.
case $1 in launch | confine | lead) "$@"; exit ;; esac

# Copies exactly $1 bytes. `head` may read beyond them.
take() {
  [ "$1" -lt $BLOCK ] || dd bs=$BLOCK count=$(($1 / BLOCK)) iflag=fullblock
  [ $(($1 % BLOCK)) = 0 ] || dd bs=$(($1 % BLOCK)) count=1 iflag=fullblock
}

# put SHA256-BYTES
put() {
  take "${1#*-}" | { cat >"part.$$" || cat >/dev/null; }
  if [ "$(sha256sum <"part.$$")" = "${1%-*}  -" ]; then mv "part.$$" "blobs/$1"; else rm -f "part.$$"; fi
}

# unpack BLOB IMAGE, either of which may be `-`
unpack() {
  [ "$1" = - ] || [ -e "blobs/$1" ] || { echo "no space left for the shared files and the image" && return 1; }
  unpack_bundle "blobs/$1" && load_images "${2#-}"
}

digest() { tar -cf - $SHARED | sha256sum; }

# Shared files that cannot be protected are compared after each task.
seal() { [ "$JOB_KIND" = container ] || [ -e isolates ] || digest >sealed; }

prepare() {
  echo $$ >preparing
  if unpack "$@" </dev/null >log 2>&1 && seal && sync && touch prepared; then
    [ ! -e isolates ] || protect
    reply ready
  else
    reply unfit "$(tail -c 500 log | tr '\n' ' ')"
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
  rm -rf tasks queue blobs own wake preparing && mkdir -p tasks queue blobs protected && mkfifo wake || exit
  # Each isolated task gets a copy.
  mkdir -m 1777 own own/tmp own/var own/var/tmp || exit
  if [ "$JOB_KIND" = program ]; then
    [ -n "$(ls $CGROUPS)" ] || mount -t cgroup2 cgroup2 $CGROUPS
    [ ! -e $CGROUPS/cgroup.procs ] || echo +memory >$CGROUPS/cgroup.subtree_control
  fi 2>/dev/null
  if [ "$1" != 1 ]; then detach watch_disk >/dev/null 2>&1; fi
  exec 4<>wake
  for _ in $(seq "$1"); do setsid sh "$AGENT" work "$1" <&4 4<&- >/dev/null 2>&1 & done
  : >"boot.$boot"
}

# Finds out whether this image can give a task its own namespaces.
probe() {
  [ "$(du -sk /root | cut -f1)" -le $MAX_HOME ] || touch large_home
  rm -rf trial && mkdir -p trial/work $SHARED && printf '\ntrue\n' >trial/words && (isolate trial) && touch isolates
}

# session SLOTS KIND TIMEOUT MAX_BYTES FOLDER
session() {
  export JOB_KIND="$2" JOB_TIMEOUT="$3" JOB_MAX_BYTES="$4"
  # shellcheck disable=SC2174 # Only the folder itself is private.
  mkdir -p -m 700 "$5" && cd "$5" || exit
  start_workers "$1"
  # An earlier session may not have noticed its end. It gets no more events, and takes no more orders.
  rm -f events part.* && mkfifo events && echo $$ >session || exit
  exec 2>/dev/null
  [ "$JOB_KIND" = container ] || [ -e isolates ] || probe </dev/null >/dev/null
  send <events &
  exec 3>events
  while sleep 10 >&- 3>&- && kill -0 $$; do echo alive; done >&3 &
  trap 'kill $!' EXIT
  while [ ! -e prepared ] && read -r pid <preparing && kill -0 "$pid"; do sleep 1; done
  [ ! -e prepared ] || [ ! -e isolates ] || protect >/dev/null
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

# A full disk fails the task that uses most of it. The others may have lost a write, so they are to run again.
relieve() {
  [ "$(stat -f -c %a .)" -lt $MIN_BLOCKS ] || return 0
  all=$(for dir in tasks/*; do
    if [ ! -e "$dir/pid" ] || [ -e "$dir/summary" ]; then continue; fi
    layer=$([ "$JOB_KIND" = program ] || docker inspect -s -f "{{.SizeRw}}" "task-${dir#*/}")
    kib=$(($(du -sk "$dir" | cut -f1) + ${layer:-0} / 1024))
    [ ! -e "$dir/full" ] || kib=9999999999
    echo "$kib $dir"
  done | sort -rn | cut -d " " -f2)
  cause=full
  for dir in $all; do
    touch "$dir/$cause" && end_task "$dir"
    cause=crowded
  done
}

watch_disk() { while sleep 2; do relieve; done; }

# How many processes the kernel has killed for memory, as $kills: in the worker's cgroup, or else in the machine.
count_kills() {
  for counts in "$cgroup/memory.events" "$CGROUPS/memory.events" /proc/vmstat; do [ ! -e "$counts" ] || break; done
  # In a machine that is a container, the kernel's own counter includes the other tenants' processes.
  [ "$counts" != /proc/vmstat ] || [ ! -e "$CONTAINER_MARK" ] || return 0
  while read -r name kills && [ "$name" != oom_kill ]; do :; done <"$counts"
}

# Whether one of them was the task's. Its exit code may hide that, as in a pipeline.
is_victim() {
  [ "$JOB_KIND" = program ] || [ "$slots" = 1 ] || [ "$status" = 137 ] ||
    [ -n "$(docker events --since 1 --until $(($(date +%s) + 1)) -f "container=task-$attempt" -f event=oom)" ]
}

# Becomes the task in the folder $1, in a subshell.
start_task() {
  # $$ is the worker.
  for self in /proc/self/task/*; do echo "${self##*/}" >"$1/pid" || exit; done
  if [ "$JOB_KIND" = program ]; then
    # The kernel ends a task before the agent.
    echo 500 >/proc/self/oom_score_adj
    [ -z "$cgroup" ] || echo 0 >"$cgroup/cgroup.procs"
    if [ ! -e isolates ]; then
      export TMPDIR="$root/$1/own"
      mkdir -m 1777 "$TMPDIR"
    elif [ "$JOB_TIMEOUT" = 0 ]; then
      isolate "$1" setsid
    fi
  fi
  exec setsid sh "$AGENT" lead "$1"
}

# Runs the task $attempt, ends what it has left, and notes what its exit code, $status, does not tell.
supervise() {
  count_kills
  before=$kills
  (start_task "tasks/$attempt") >"tasks/$attempt/printed" 2>&1
  status=$?
  end_task "tasks/$attempt"
  count_kills
  [ "$kills" = "$before" ] || ! is_victim || touch "tasks/$attempt/memory"
  relieve
  [ "$JOB_KIND $status" != "container 137" ] || docker rm --force "task-$attempt"
  if [ -e sealed ]; then
    grep -l "TMPDIR=$root/tasks/$attempt/" /proc/[0-9]*/environ | cut -d/ -f3 | xargs kill -KILL
    [ "$(digest)" = "$(cat sealed)" ] || touch "tasks/$attempt/changed"
  fi
  [ "$JOB_KIND" = container ] || rm -rf "tasks/$attempt/own" "tasks/$attempt/root"
}

# pack FOLDER [out]
pack() {
  if [ -s printed ]; then tail -c $LOG_BYTES printed; fi >"$1/log" &&
    tar -cf tar -C "$1" log ${2:+"$2"} && bytes=$(stat -c %s tar)
}

# The output is packed where it is, unless the task has removed it or has a `log` of its own beside it.
pack_output() {
  if [ -d work/out ] && [ ! -e work/log ] && [ ! -L work/log ]; then
    pack work out
  else
    { mv work/out . || mkdir out; } && pack . out
  fi
}

finish() {
  for cause in crowded timeout full memory changed; do [ ! -e $cause ] || status=$cause; done
  [ "$status" != 0 ] || pack_output || status=full
  [ "$status" != 0 ] || [ "$bytes" -le "$JOB_MAX_BYTES" ] || status=large
  if [ "$status" != 0 ]; then
    rm -rf work out tar
    tries=0
    # The task that has filled the disk may still be cleaning up.
    until pack .; do
      tries=$((tries + 1))
      [ -e words ] && [ $tries -lt 30 ] && true >printed && sleep 1 || return
    done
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
  root=$PWD slots=$1 kills=0 cgroup=$CGROUPS/sublet-$$
  # In a cgroup the kernel kills all of a task, which could otherwise wait for its dead part.
  { [ "$JOB_KIND" = program ] && [ -e $CGROUPS/cgroup.procs ] && mkdir "$cgroup" &&
    echo 1 >"$cgroup/memory.oom.group" && (echo 0 >"$cgroup/cgroup.procs"); } || cgroup=
  while read -r _; do
    claim || continue
    [ -e "tasks/$attempt/full" ] || supervise </dev/null
    event=$attempt
    # One that was dropped has no result.
    { cd "tasks/$attempt" && finish; } || [ ! -d "$root/tasks/$attempt" ] || event="unfit its disk is full"
    cd "$root" || exit
    [ ! -p events ] || echo "$event" 1<>events
  done
}
