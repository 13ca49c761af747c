//go:build linux

package main

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/command"
)

func TestManagementCommandsRequireLinux(t *testing.T) {
	for _, real := range managementCommands() {
		if real.Hidden {
			continue
		}
		for _, rest := range []string{"", "list -o json", "--repo /srv/deploy --serve-git", "--config server.yaml"} {
			var out strings.Builder
			cmd := newRoot(linuxOnlyStubs())
			cmd.SetErr(&out)
			code := command.Execute(t.Context(), cmd, strings.Fields(real.Name()+" "+rest))
			want := "`mainstay " + real.Name() + "` requires Linux"
			if code != 2 || !strings.Contains(out.String(), want) {
				t.Errorf("%s %s: code %d, stderr %q, want 2 and %q", real.Name(), rest, code, &out, want)
			}
		}
	}
}
