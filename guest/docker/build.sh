#!/bin/bash
# Builds the image `docker`, which `sublet run` and `sublet compose` rent: `debian-13` with Docker, Compose and buildx.
#
#   guest/docker/build.sh [--install] OUTDIR
SUBLET_DEBIAN_VERSION=docker exec bash "$(dirname "$0")/../debian-12/build.sh" "$@"
