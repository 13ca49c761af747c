#!/usr/bin/env bash
# Builds a root file system with Django, Node.js, nginx, PostgreSQL and Redis from Debian's packages, in the user's cache.
# test/testhost makes stand-ins for the official images from it. It has 700 MB, and takes some minutes the first time.
set -euo pipefail
archive=${XDG_CACHE_HOME:-$HOME/.cache}/mainstay/frameworks.tar
if [ -s "$archive" ]; then exit 0; fi

echo "building $archive" >&2
mkdir -p "$(dirname "$archive")"
apt-get update -qq
command -v mmdebstrap >/dev/null || DEBIAN_FRONTEND=noninteractive apt-get install -y -qq mmdebstrap >/dev/null
mirror=${DEBIAN_MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)}
mmdebstrap --variant=apt --format=tar \
	--dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
	--include=curl,python3-django,gunicorn,python3-psycopg2,python3-redis,python3-celery \
	--include=postgresql,redis-server,nginx-light,nodejs,node-express,sqlite3 \
	bookworm "$archive.new" ${mirror:+"$mirror"} # without one, it has a default
mv "$archive.new" "$archive"
