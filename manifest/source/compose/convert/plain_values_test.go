package convert

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

func TestP11OnlyClearSettingsOfEnvFilesAreShown(t *testing.T) {
	for line, want := range map[string]bool{
		"TZ=Europe/Berlin":                     true,
		"PUID=1000":                            true,
		"DEBUG=":                               true,
		"LOG_LEVEL=WARN":                       true,
		"VERSION=v1.29.3":                      true,
		"MEMORY=512m":                          true,
		"TITLE=Our shop":                       true,
		"URL=https://shop.example.com:8443":    true,
		"MAIL=ada@example.com":                 true,
		"DB_PASSWORD=banana":                   false,
		"APP_KEY=banana":                       false,
		"ADMIN_PW=banana":                      false,
		"SIM_PIN=1234":                         false,
		"NOTE=my-secret":                       false,
		"NOTE=hunter2":                         false,
		"NOTE=3f9a1c0e7b":                      false,
		"NOTE=xKqPzLmWvB":                      false,
		"NOTE=48151623":                        false,
		"NOTE=s3cr!t":                          false,
		"ADMIN=ada:banana":                     false,
		"DB=postgres://app:banana@db":          false,
		"URL=https://push.example.com/banana":  false,
		"WORDS=" + strings.Repeat("word ", 24): false,
	} {
		name, value, _ := strings.Cut(line, "=")
		used := []project.Variable{{Name: name, Value: value, PlainFile: "shop/.env"}}
		if got := isPlainSetting("SETTING", value, used); got != want {
			t.Errorf("%s is shown: %t", line, got)
		}
	}
}

func TestP11SettingIsHiddenByItsFileOrItsUse(t *testing.T) {
	for why, tc := range map[string]struct{ variable, file string }{
		"a SOPS file":       {"MODE", ""},
		"a file of secrets": {"MODE", "shop/secrets.env"},
		"used as a secret":  {"DB_PASSWORD", "shop/.env"},
	} {
		if isPlainSetting(tc.variable, "fast", []project.Variable{{Name: "A", Value: "fast", PlainFile: tc.file}}) {
			t.Errorf("%s: it is shown", why)
		}
	}
}
