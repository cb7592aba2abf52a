#!/bin/sh
# Prints how a workload stands in its machine; report.rs reads it. The node takes 16 KiB at most.
cd /var/lib/sublet 2>/dev/null && [ -s revision ] || exit 0
state=$(cat exit /run/sublet-state 2>/dev/null | head -n 1)
echo "revision $(cat revision)"
echo "state $state"
[ ! -e has_run ] || echo "has_run true"
if [ "$state" = ready ]; then
  format='{{.State.Status}} {{.State.OOMKilled}} {{.RestartCount}} {{if .State.Health}}{{.State.Health.Status}}{{else}}-{{end}}'
  # In a busy machine Docker answers later than the node waits. The next report then has this answer.
  seen=/run/sublet-containers
  {
    if flock -n 9; then {
      find /var/lib/docker/containers -mindepth 1 -maxdepth 1 -printf '%f\n' | head -n 30 |
        xargs -r timeout 300 docker inspect --type container --format "container $format {{.State.ExitCode}} {{.Name}}" >$seen.new
      mv $seen.new $seen
    } </dev/null >/dev/null & fi
  } 9>$seen.lock
  flock -w 3 $seen.lock true
  cut -b 1-110 $seen
fi 2>/dev/null
grep -an '' log 2>/dev/null | tail -n 40 | cut -b 1-300 | sed 's/^/log /'
