#!/usr/bin/env bash
# Starts a shell that has its own /etc and /usr/local. Run it in a new mount namespace. Usage: machine.sh DIRECTORY
set -euo pipefail
export MACHINE=$1
for dir in /etc /usr/local; do
	mkdir -p "$MACHINE/upper$dir" "$MACHINE/work$dir"
	mount -t overlay overlay -o "lowerdir=$dir,upperdir=$MACHINE/upper$dir,workdir=$MACHINE/work$dir" "$dir"
done
mkdir -p /etc/mainstay
mount -t tmpfs tmpfs /etc/mainstay # hides the settings of an installed Mainstay
echo '127.0.0.1 shop.example.com' | cat /etc/hosts - >"$MACHINE/hosts"
mount --bind "$MACHINE/hosts" /etc/hosts
exec bash
