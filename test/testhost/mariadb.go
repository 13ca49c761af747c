package testhost

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// mariaDBEntrypoint prepares an empty data directory, as the official MariaDB image does, and starts the server.
const mariaDBEntrypoint = `#!/bin/sh
set -e
options="--no-defaults --datadir=$DATADIR --innodb-log-file-size=16M --skip-name-resolve"
[ -d "$DATADIR/mysql" ] || mariadb-install-db $options --force >/dev/null
exec mariadbd $options --skip-grant-tables --socket=/tmp/socket --pid-file=/tmp/pid "$@"
`

// MariaDBImage creates an image on the host from the MariaDB installed on this machine (the Debian packages). The
// server keeps its data in $DATADIR, and requires no password.
func (h *Host) MariaDBImage(t testing.TB, names ...string) {
	t.Helper()
	require(t, map[string]string{"mariadbd": "mariadb-server-core", "mariadb": "mariadb-client-core"})
	files := append(busybox(t), file{name: "entry", content: []byte(mariaDBEntrypoint)})
	var programs []string
	for _, name := range []string{"mariadbd", "my_print_defaults", "mariadb-install-db"} {
		path, err := exec.LookPath(name)
		must(t, err)
		programs = append(programs, path)
		files = append(files, file{name: strings.TrimPrefix(path, "/"), content: read(t, path)})
	}
	files = append(files, libraries(t, programs[:2]...)...) // the last one is a script

	messages, err := filepath.Glob("/usr/share/m*/english/errmsg.sys") // mysql, or mariadb since Debian 13
	must(t, err)
	for _, path := range messages {
		files = append(files, tree(t, filepath.Dir(filepath.Dir(path)))...)
	}
	h.importImage(t, files, names, "ENV PATH=/usr/sbin:/usr/bin:/bin", `ENTRYPOINT ["/entry"]`)
}
