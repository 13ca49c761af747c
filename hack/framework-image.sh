#!/usr/bin/env bash
# Builds a root file system with web frameworks, nginx and databases from Debian's packages, in the user's cache.
# test/testhost makes stand-ins for the official images from it. It has 700 MB, and takes some minutes once.
#
# Usage: framework-image.sh [frameworks | laravel-rails]
set -euo pipefail
name=${1:-frameworks}
options=()
case $name in
frameworks)
	packages=(python3-django gunicorn python3-psycopg2 python3-redis python3-celery nodejs node-express sqlite3)
	;;
laravel-rails)
	packages=(php-laravel-framework php-fpm php-cli php-mysql php-mbstring php-xml mariadb-server
		rails puma bundler ruby-pg ruby-sidekiq ruby-redis ruby-bootsnap)
	# These are unused, and have half of all files. The engine looks at each file for each layer that it builds.
	options=(--customize-hook='cd "$1" && rm -rf var/lib/mysql/* var/lib/postgresql/* usr/share/nodejs'
		--customize-hook='cd "$1" && rm -f usr/lib/*/libLLVM* usr/lib/*/libnode* usr/lib/*/libz3*')
	;;
*)
	echo "unknown archive: $name" >&2
	exit 2
	;;
esac
archive=${XDG_CACHE_HOME:-$HOME/.cache}/mainstay/$name.tar
if [ -s "$archive" ]; then exit 0; fi

echo "building $archive" >&2
mkdir -p "$(dirname "$archive")"
apt-get update -qq
command -v mmdebstrap >/dev/null || DEBIAN_FRONTEND=noninteractive apt-get install -y -qq mmdebstrap >/dev/null
mirror=${DEBIAN_MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)}
mmdebstrap --variant=apt --format=tar "${options[@]}" \
	--dpkgopt='path-exclude=/usr/share/doc/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
	--include=curl,postgresql,redis-server,nginx-light --include="${packages[*]}" \
	bookworm "$archive.new" ${mirror:+"$mirror"} # without one, it has a default
mv "$archive.new" "$archive"
