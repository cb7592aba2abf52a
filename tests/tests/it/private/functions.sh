# shellcheck shell=bash
# Follows remote/functions.sh in each script of a member.

# as HOME COMMAND…: runs it for another home of this computer.
as() { SUBLET_HOME=$HOME/$1 "${@:2}"; }

# invite NAME [OPTION…]: leaves the code in the file NAME.code.
invite() { sublet -o json market invite --name "$@" | jq -r .code >"$1.code"; }

# member NAME FILTER: that member satisfies a filter of jq.
member() { shows "[.members[] | select(.name == \"$1\")] | last | $2" market members; }

# has_free TOKENS: the free balance in the Market.
has_free() { shows ".free == \"${1}000000000000000000\"" wallet balance; }

# has_condition KIND
has_condition() { [[ $(sublet -o json status || :) == *"\"$1\""* ]]; }

# crash: ends the node as a power cut does.
crash() {
  local pid
  pid=$(<"$SUBLET_HOME/node.pid")
  kill -9 "$pid"
  flock "$SUBLET_HOME/node.pid" true
}

free_port() { python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])'; }
