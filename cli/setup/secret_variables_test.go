package setup

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestP11SuggestedKeysCoverEveryPassword(t *testing.T) {
	const text = `DB_PASSWORD=sesame
MYSQL_PWD=sesame
db_pass=sesame
URL=postgres://app:sesame@db/app
export CACHE="redis://:sesame@cache"
MYSQL=app:sesame@tcp(db)/app
MSSQL=Server=db;Password=sesame
SITE_URL=https://example.org:8443/shop
IMAGE=app:1@sha256:abc
`
	in := &initializer{directory: directory{path: ".", dir: t.TempDir()}}
	if err := os.WriteFile(filepath.Join(in.dir, ".env"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	in.envFiles.plain = []string{".env"}
	step := in.envFileSteps()[0]
	keys := regexp.MustCompile(strings.Split(step, "'")[1])
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(line, "=")
		if got := keys.MatchString(name); got != strings.Contains(value, "sesame") {
			t.Errorf("%s matches %s: %t", keys, name, got)
		}
	}
}
