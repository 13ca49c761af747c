package testhost

import (
	"path/filepath"
	"testing"
)

// UFW runs a shell script in which ufw acts on this host. The host has its own copy of the package's configuration.
func (h *Host) UFW(t testing.TB, script string) {
	t.Helper()
	require(t, map[string]string{"ufw": "ufw", "unshare": "util-linux"})
	const setUp = `if [ ! -d "$0" ]; then
			cp -a /etc/ufw "$0"
			cp /usr/share/ufw/iptables/*.rules /usr/share/ufw/ufw.conf /etc/default/ufw "$0"
		fi
		mount --bind "$0" /etc/ufw
		mount --bind "$0/ufw" /etc/default/ufw
		mount -t tmpfs tmpfs /run
	`
	h.Run(t, "unshare", "--mount", "--propagation=private", "sh", "-ec", setUp+script, filepath.Join(h.Dir, "ufw"))
}
