# shellcheck shell=sh
# Begins every agent. It needs no more than BusyBox.

# The file of this version of the agent. A call from the node sets it.
: "${AGENT:=$0}"

# reply KEY VALUE...
reply() { printf '%s\n' "$*"; }

# fail WHY
fail() {
  printf '%s\n' "$*" >&2
  exit 1
}

# Replaces the file $1 with standard input, atomically. A shell that runs the old file goes on with it.
write_file() { cat >"$1.$$" && sync "$1.$$" && mv "$1.$$" "$1"; }

# Runs a verb of this version in the background, where it outlives the call. Its standard input is empty.
detach() { setsid sh "$AGENT" "$@" & }
