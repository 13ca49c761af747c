package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/version"
)

func TestVersion(t *testing.T) {
	c := startCluster(t)
	got := c.run(t, "version", "-o", "json")
	var v version.Versions
	if err := json.Unmarshal([]byte(got.out), &v); err != nil {
		t.Fatalf("code %d, %v: %s", got.code, err, got.out)
	}
	if v.Client.Go == "" || v.Server == nil || v.Server.Version == "" {
		t.Errorf("a version is missing: %s", got.out)
	}
	if got := run(t, "version"); got.code != 0 || strings.Contains(got.out, "Server") {
		t.Errorf("without a cluster: code %d, %s", got.code, got.err)
	}
}
