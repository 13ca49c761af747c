package cli

import (
	"errors"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
)

func TestP11LintAndPlanNameCommittedPrivateKey(t *testing.T) {
	key, secret, err := agekey.Generate()
	_, unused, otherErr := agekey.Generate()
	if err := errors.Join(err, otherErr); err != nil {
		t.Fatal(err)
	}
	repository(t, map[string]string{
		".sops.yaml":   "creation_rules: [{age: " + key.Recipients()[0] + "}]\n",
		"apps/a.yaml":  configMap("a", "b"),
		"ci/deploy.sh": "set -e\nexport SOPS_AGE_KEY=" + secret + "\n",
		"unused.key":   unused,
	})
	c := clusterAtHead(t)
	for _, command := range []string{"lint", "lint apps", "plan", "plan HEAD"} {
		runCommand := run
		if strings.HasPrefix(command, "plan") {
			runCommand = c.run
		}
		result := runCommand(t, strings.Fields(command)...)
		got := result.out + result.err
		wantParts(t, got, "ci/deploy.sh:2", "PRIVATE KEY")
		if strings.Contains(got, "unused.key") || strings.Contains(got, secret) {
			t.Errorf("%s says too much: %s", command, got)
		}
	}
}
