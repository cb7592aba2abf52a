#!/bin/bash
# Builds the image `debian-13` by the recipe of `debian-12`.
#
#   guest/debian-13/build.sh [--install] OUTDIR
SUBLET_DEBIAN_VERSION=13 exec bash "$(dirname "$0")/../debian-12/build.sh" "$@"
