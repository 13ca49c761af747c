package cli

import (
	"path/filepath"
	"strings"
	"testing"
)

// P11: each line has the secret hunter2 where a user might put one, and a part of the error that must remain.
func TestErrorsRedactArguments(t *testing.T) {
	c := startCluster(t)
	for typed, want := range map[string]string{
		"secrets create db --from-literal a=hunter2":        `unknown command "secrets create": commit the manifest`,
		"create secret db --from-literal a=hunter2":         "`mainstay secret create` writes",
		"secret create db --from-literal hunter2":           "expected KEY=VALUE",
		"secret create db --from-stdin a=hunter2":           "a key must consist of",
		"secret create db password=hunter2":                 "exactly one argument",
		"secret create generic db --from-literal a=hunter2": `omit "generic"`,
		"secret db hunter2":                                 "`mainstay get secrets`",
		"secrets --password hunter2":                        "`mainstay get secrets`",
		"set env deploy/web PASSWORD=hunter2":               "`mainstay describe deploy/web`",
		"set password hunter2":                              "`mainstay describe KIND NAME`",
		"patch secret -p hunter2 db":                        "`mainstay describe secret db`",
		"ssh root:hunter2@host":                             "`mainstay exec -it NAME -- sh`",
		"shell -- hunter2":                                  "`mainstay exec -it NAME -- sh`",
		"taint --token hunter2":                             "name: NODE",
		"hunter2":                                           "unknown command",
		"password=hunter2":                                  `unknown command "password…"`,
		"help https://ada:hunter2@example.com":              "unknown command",
		"status -phunter2":                                  "unknown flag: -p",
		"status --token=hunter2":                            "unknown flag: --token",
		"status --token:hunter2":                            "unknown flag: --token…",
		"status ---token=hunter2":                           "bad flag syntax",
		"status hunter2":                                    "accepts no arguments",
		"wait hunter2":                                      "--commit",
		"wait --timeout hunter2":                            "--timeout must be a duration",
		"get pods -o hunter2":                               "the supported formats are",
		"get pods -A=hunter2":                               "must be true or false",
		"get pods -l a=hunter2=b":                           "--selector must",
		"get secret password=hunter2":                       `"password=…"`,
		"get mainstay1.aB-_efgh.hunter2hunter2.x":           `"mainstay1.aB-_efgh.…"`,
		"top pods --sort-by hunter2":                        "--sort-by must be",
		"lint https://ada:hunter2@example.com/a.git":        "https://…@example.com/a.git",
		"lint https://hunter2@example.com/a.git":            "https://…@example.com/a.git",
		"lint https://example.com/a.git?token=hunter2":      "https://example.com/a.git?",
		`history https://ada:a"/hunter2@example.com`:        "",
	} {
		args := strings.Fields(typed)
		got := run(t, args...)
		if args[0] == "get" {
			got = c.run(t, args...)
		}
		if got.code == 0 || strings.Contains(got.out+got.err, "hunter2") || !strings.Contains(got.err, want) {
			t.Errorf("mainstay %s: code %d, stderr %q, want %q", typed, got.code, got.err, want)
		}
	}
}

func TestErrorsRedactEnvironmentAndConfig(t *testing.T) {
	file := filepath.Join(t.TempDir(), "flags.yaml")
	for _, text := range []string{
		"timeout: hunter2\n", "hunter2\n", "token=hunter2: a\n", "token: *hunter2\n", "token: !!int hunter2\n",
		"kubeconfig: https://ada:hunter2@example.com\n",
	} {
		writeFile(t, file, text)
		if got := run(t, "wait", "--config", file); got.code != 2 || strings.Contains(got.err, "hunter2") {
			t.Errorf("%q: code %d, stderr %q", text, got.code, got.err)
		}
	}
	t.Setenv("MAINSTAY_TIMEOUT", "hunter2")
	if got := run(t, "wait"); !strings.Contains(got.err, "MAINSTAY_TIMEOUT") || strings.Contains(got.err, "hunter2") {
		t.Errorf("stderr %q", got.err)
	}
}
