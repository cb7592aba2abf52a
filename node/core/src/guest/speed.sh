# shellcheck shell=sh
# The sublet speed test, version 1. A change of the work needs a new version of the trait.
#
# The kernel does the work, and dd only asks for it. So every image runs the same code, whatever its tools are built with.
# Each round prints "NAME MIB CENTISECONDS". The caller sets vcpus and rounds, and calls short_form or long_form.
: "${vcpus:=1}" "${rounds:=1}"

clock() {
  read -r now _ </proc/uptime
  now=$((${now%.*} * 100 + 1${now#*.} - 100))
}

# The kernel's generator is ChaCha20 in plain C, with a state for each CPU.
single() {
  mib=$count
  dd if=/dev/urandom of=/dev/null bs=1048576 count="$count"
}

all() {
  pids='' started=0
  while [ "$started" -lt "$vcpus" ]; do
    single &
    pids="$pids $!" started=$((started + 1))
  done
  for pid in $pids; do wait "$pid" || return; done
  mib=$((count * vcpus))
}

memory() {
  mib=$((count * 32))
  dd if=/dev/zero of=/dev/null bs=33554432 count="$count"
}

# Random bytes, because some hosts compress zeros or skip them.
disk() {
  mib=0
  rm -f "$folder/written"
  while [ "$mib" -lt $((count * 8)) ]; do
    dd if="$folder/random" of="$folder/written" bs=1048576 seek="$mib" conv=notrunc,fsync || return
    mib=$((mib + 8))
  done
}

# measure WORK MAXIMUM_COUNT: enlarges the work until it takes 0.3 s, so the test lasts as long on every host.
measure() {
  count=1 round=0
  while [ "$round" -lt "$rounds" ]; do
    clock
    start=$now
    "$1" 2>/dev/null || return 0
    clock
    took=$((now - start))
    if [ "$took" -ge 30 ] || [ "$count" -ge "$2" ]; then
      echo "$1 $mib $took"
      round=$((round + 1))
    elif [ "$took" -lt 6 ]; then
      count=$((count * 6))
    else
      count=$((count * 50 / took + 1))
    fi
    [ "$count" -le "$2" ] || count=$2
  done
}

# Prints the ticks of CPU time that the whole machine and this test have used.
ticks() {
  read -r _ user nice system _ </proc/stat
  read -r _ _ _ _ _ _ _ _ _ _ _ _ _ own_user own_system child_user child_system _ <"/proc/$$/stat"
  echo "ticks $((user + nice + system)) $((own_user + own_system + child_user + child_system))"
}

short_form() {
  ticks
  measure single 16384
  [ "$vcpus" -le 1 ] || measure all 16384
  ticks
}

# The root of the image tiny is in memory, and its disk is /data.
long_form() {
  short_form
  measure memory 4096
  folder=$(mktemp -d /data/speed.XXXXXX 2>/dev/null || mktemp -d /var/tmp/speed.XXXXXX) || return 0
  dd if=/dev/urandom of="$folder/random" bs=1048576 count=8 conv=fsync 2>/dev/null && measure disk 32
  rm -rf "$folder"
}
