#!/bin/bash
# Writes a tar archive of Debian with Docker to standard output: debian.sh MIRROR SUITE. It has no kernel, udev or cloud-init.
set -euo pipefail
mirror=$1 suite=$2

PACKAGES=systemd,systemd-sysv,dbus,dropbear-bin,ipsvd,openssh-sftp-server,sudo,docker.io,docker-cli,docker-compose,docker-buildx
PACKAGES=$PACKAGES,ca-certificates,curl,iproute2,iputils-ping,less,nano,netbase,procps,python3-minimal,rsync,wireguard-tools,zstd
# shellcheck disable=SC2016
export CLEAN_UP='
  cd "$1"
  mkdir -p usr/share/sublet
  chroot . dpkg-query -W -f "\${Package} \${Version}\n" >usr/share/sublet/packages.txt
  rm -rf etc/dpkg/dpkg.cfg.d/99mmdebstrap etc/hostname etc/resolv.conf var/lib/dbus/machine-id var/cache/ldconfig
  find usr -name __pycache__ -prune -exec rm -rf {} +
'

mode=root
[ "$(id -u)" = 0 ] || mode=unshare
# An ordinary user's mmdebstrap works under a subordinate id, which cannot enter that user's private folders.
# shellcheck disable=SC2016
exec env --chdir=/ HOME=/nonexistent TMPDIR=/var/tmp \
  mmdebstrap --quiet --mode=$mode --variant=minbase --include="$PACKAGES" --components=main \
  --dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
  --dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-include=/usr/share/doc/*/copyright' \
  --customize-hook='sh -ec "$CLEAN_UP" - "$1"' --skip=output/dev --format=tar "$suite" - \
  "deb $mirror/debian $suite main" "deb $mirror/debian $suite-updates main" "deb $mirror/debian-security $suite-security main"
