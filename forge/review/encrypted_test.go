package review_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestP11CommentsNeitherShowNorConfirmEncryptedValues(t *testing.T) {
	const secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: db}\nstringData: {password: %s}\n"
	const config = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: c}\ndata: {a: %s}\n"
	const right, wrong = "planted-password", "mistaken-password"
	synctest.Test(t, func(t *testing.T) {
		user := strings.Replace(web("web:1"), "{name: web}",
			`{name: web, annotations: {mainstay.dev/roll-on-config-change: "true"}}`, 1) +
			"        envFrom: [{secretRef: {name: db}}]\n"
		s := newFixture(t, map[string]string{"c.yaml": fmt.Sprintf(config, "b")})
		s.key = loadtest.NewKey(t)
		encrypt := func(password string) string {
			return loadtest.Encrypt(t, s.key, "db.yaml", loadtest.SecretValues, fmt.Sprintf(secret, password))
		}
		s.write("db.yaml", encrypt(right))
		s.write("web.yaml", user)
		s.commit()
		s.activate()
		defer s.startAndPoll()()
		pulls := [][2]string{
			{"db.yaml", encrypt("planted-again")},
			{"db.yaml", fmt.Sprintf(secret, right)},
			{"db.yaml", fmt.Sprintf(secret, wrong)},
			{"c.yaml", fmt.Sprintf(config, right)},
			{"c.yaml", fmt.Sprintf(config, wrong)},
		}
		for i, pull := range pulls {
			s.pushPull(fmt.Sprintf("refs/pull/%d/head", i+1), pull[0], pull[1])
		}
		s.awaitPolls()
		comment := func(number int) string {
			text, _, _ := strings.Cut(s.forge.Recorded().Comments[number], "Cluster `home`") // the footer has hashes
			return withoutLinks(text)
		}
		rotated := comment(1)
		if !strings.Contains(rotated, "3 Pods restart") || !strings.Contains(rotated, "planned with placeholders") ||
			regexp.MustCompile("planted|encrypted[0-9a-f]").MatchString(rotated) {
			t.Errorf("a new password:\n%s", rotated)
		}
		if comment(2) != comment(3) || !strings.Contains(comment(2), "3 Pods restart") {
			t.Errorf("a right guess in the Secret:\n%s\na wrong one:\n%s", comment(2), comment(3))
		}
		if comment(4) != strings.ReplaceAll(comment(5), wrong, right) || !strings.Contains(comment(5), wrong) {
			t.Errorf("a right guess in a ConfigMap:\n%s\na wrong one:\n%s", comment(4), comment(5))
		}
	})
}

func TestCommentListsNewPrivileges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(t, map[string]string{"web.yaml": web("web:1")})
		defer s.startAndPoll()()
		const volume = "      volumes: [{name: v, hostPath: {path: '/@ada`'}}]\n"
		s.pushPull("refs/pull/2/head", "web.yaml", web("web:1")+volume)
		s.awaitPolls()
		const want = "**⚠️ New privileges**\n\n" +
			"- `web.yaml:13`: `Deployment default/web`: `` can read the host path /@ada` ``\n"
		if got := s.comment(2); !strings.Contains(got, want) || !strings.HasPrefix(got, "### ✅") {
			t.Errorf("the comment:\n%s", got)
		}
	})
}
