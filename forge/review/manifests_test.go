package review_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestNewObjectHasItsManifestAndALink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(t, map[string]string{"web.yaml": web("web:1")})
		const text = "# A comment.\n{apiVersion: v1, kind: ConfigMap, metadata: {name: c}, " +
			"data: {a: \"```\\n@team\"}}\n"
		commit := s.pushPull("refs/pull/1/head", "apps/c.yaml", text)
		defer s.startAndPoll()()
		want := "- ConfigMap `default/c` in [`apps/c.yaml:2`](https://example.com/" + commit + "/apps/c.yaml#L2)\n" +
			"  <details><summary>manifest</summary>\n\n" +
			"  ````yaml\n  apiVersion: v1\n  data:\n    a: |-\n      ```\n      @team\n"
		if got := s.forge.Recorded().Comments[1]; !strings.Contains(got, want) {
			t.Errorf("the comment:\n%s", got)
		}
	})
}

func TestP11ManifestsOfNewObjectsHaveNoSecrets(t *testing.T) {
	const config = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: c}\ndata: {%s}\n"
	const secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: %s}\nstringData: {a: %s}\n"
	key := loadtest.NewKey(t)
	for name, tc := range map[string]struct{ text, want string }{
		"a Secret":        {fmt.Sprintf(secret, "new", "hunt"), "Secret `default/new`"},
		"a copy":          {fmt.Sprintf(config, "a: hunter22"), "a: (hidden)"},
		"a copy as a key": {fmt.Sprintf(config, "hunter22: a"), "data: (hidden)"},
		"a variable":      {web("web:1") + "        env: [{name: DB_PASSWORD, value: hunt}]\n", "DB_PASSWORD"},
		"encrypted": {
			loadtest.Encrypt(t, key, "new.yaml", loadtest.SecretValues, fmt.Sprintf(config, "a: hunt")), "a: redacted",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newFixture(t, map[string]string{"s.yaml": fmt.Sprintf(secret, "old", "hunter22")})
				s.pushPull("refs/pull/1/head", "new.yaml", tc.text)
				defer s.startAndPoll()()
				got := s.comment(1)
				isShown := regexp.MustCompile(`hunt|aHVud|ENC\[`).MatchString(got)
				if isShown || !strings.Contains(got, tc.want) {
					t.Errorf("the comment:\n%s", got)
				}
			})
		})
	}
}
