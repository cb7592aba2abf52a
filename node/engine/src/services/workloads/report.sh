#!/bin/sh
# Prints how a workload stands in its machine; report.rs reads it. The node takes 16 KiB at most.
cd /var/lib/sublet 2>/dev/null && [ -s revision ] || exit 0
state=$(cat exit /run/sublet-state 2>/dev/null | head -n 1)
echo "revision $(cat revision)"
echo "state $state"
[ ! -e has_run ] || echo "has_run true"
if [ "$state" = ready ]; then
  format='{{.State.Status}} {{.State.OOMKilled}} {{.RestartCount}} {{if .State.Health}}{{.State.Health.Status}}{{else}}-{{end}}'
  find /var/lib/docker/containers -mindepth 1 -maxdepth 1 -printf '%f\n' | head -n 30 |
    xargs -r timeout 20 docker inspect --type container --format "container $format {{.State.ExitCode}} {{.Name}}" | cut -b 1-110
fi 2>/dev/null
grep -an '' log 2>/dev/null | tail -n 40 | cut -b 1-300 | sed 's/^/log /'
