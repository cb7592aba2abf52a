# shellcheck shell=sh
# For the agents that take a bundle, which they unpack into the folder `bundle`. It needs no more than BusyBox.

# unpack_bundle ARCHIVE, which is deleted. Without one the bundle is empty.
unpack_bundle() {
  rm -rf bundle && mkdir -p bundle/files || return
  [ ! -e "$1" ] || { tar -xf "$1" -C bundle && rm "$1" && chmod -R a+rX bundle/files; }
}

# Gives Docker the bundle's certificates and images. If it has no images, this pulls $1 unless that is empty.
load_images() {
  if [ -d bundle/certs.d ]; then mkdir -p /etc/docker && cp -r bundle/certs.d /etc/docker/; fi
  if [ -e bundle/images.tar ]; then
    docker load --quiet --input bundle/images.tar && rm bundle/images.tar
  elif [ -n "$1" ]; then
    docker --config bundle/docker pull --quiet -- "$1"
  fi
}
