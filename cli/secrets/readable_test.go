//go:build unix

package secrets

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/mainstay-cluster/mainstay/internal/sops"
)

const marker = "# not secret\n"

var (
	byMarker  = sops.Rules{UnencryptedCommentRegex: `^\s*not secret\s*$`, MACOnlyEncrypted: true}
	byName    = sops.Rules{EncryptedRegex: "PASSWORD|OTHER", MACOnlyEncrypted: true}
	bySection = sops.Rules{EncryptedRegex: secretFields}
)

// newFileFixture returns a user with the key, and an encrypted file.
func newFileFixture(t *testing.T, name, text string, rules sops.Rules) (*fixture, identity) {
	f, id := newKeyedFixture(t)
	f.keyFile = id.file
	encrypted, err := sops.Encrypt(sops.FormatOf(name), []byte(text), []string{id.public}, rules)
	f.must(err)
	f.write(name, string(encrypted))
	return f, id
}

// save edits a file without a terminal, and replaces its whole text.
func (f *fixture) save(name, text string) error {
	f.t.Setenv("SAVED", text)
	return f.workspace().Edit(f.t.Context(), name, `printf %s "$SAVED" >`)
}

func TestP11EditKeepsEncryptedWhatEndsUpBelowAMarker(t *testing.T) {
	const port, secret = marker + "PORT=80\n", "A=" + password + "\n"
	for name, tc := range map[string]struct{ before, saved, want string }{
		"deleted line":       {port + secret, marker + secret, secret},
		"filled in":          {port + "A=\n", marker + secret, secret},
		"still empty":        {port + "A=\n", marker + "A=\n", "A=\n"},
		"commented out":      {port + secret, marker + "#PORT=80\n" + secret, "#PORT=80\n" + secret},
		"blank lines":        {port + secret, marker + "\n\n" + secret, secret},
		"reordered":          {port + secret, marker + secret + "PORT=80\n", secret + "PORT=80\n"},
		"inserted":           {port, marker + secret + "PORT=80\n", secret + "PORT=80\n"},
		"renamed":            {port + "B=" + password + "\n", marker + secret, secret},
		"appended":           {port + marker, port + marker + secret, port + secret},
		"marked by a script": {port + secret, port + marker + secret, port + secret},
		"deleted by hand":    {marker + "TOKEN_A=\n", marker + "TOKEN_" + secret, "TOKEN_" + secret},
		"CRLF":               {port + secret, "# not secret\r\n" + secret, secret},
	} {
		t.Run(name, func(t *testing.T) {
			f, id := newFileFixture(t, "a.env", tc.before, byMarker)
			f.must(f.save("a.env", tc.saved))
			f.expectReport("A stays encrypted")
			f.expectNoPassword()
			if got := f.decrypt("a.env", id); got != tc.want {
				t.Errorf("the file has:\n%s", got)
			}
		})
	}
}

// Whatever a user does with the lines of a file, no secret ends up readable.
func TestP11RandomEditsExposeNoSecret(t *testing.T) {
	const original = marker + "PORT=80\nA=" + password + "\n# the host\n" + marker + "HOST=a.test\nB=" + password + "\n"
	f, _ := newFileFixture(t, "a.env", original, byMarker)
	encrypted := f.read("a.env")
	t.Setenv("TMPDIR", t.TempDir()) // for the drafts of refused edits
	rapid.Check(t, func(t *rapid.T) {
		lines := slices.Collect(strings.Lines(original))
		for added := range rapid.IntRange(1, 4).Draw(t, "edits") {
			line := rapid.IntRange(0, len(lines)-1)
			switch i := line.Draw(t, "line"); rapid.IntRange(0, 4).Draw(t, "edit") {
			case 0:
				lines = slices.Delete(lines, i, i+1)
			case 1:
				lines[i] = "#" + lines[i]
			case 2:
				lines = slices.Insert(lines, i, "\n")
			case 3:
				lines = slices.Insert(lines, i, fmt.Sprintf("NEW%d=%s\n", added, password))
			default:
				j := line.Draw(t, "other line")
				lines[i], lines[j] = lines[j], lines[i]
			}
		}
		f.write("a.env", encrypted)
		_ = f.save("a.env", strings.Join(lines, "")) // it may refuse
		if stored := f.read("a.env"); strings.Contains(stored, password) {
			t.Fatalf("the lines %q are stored as:\n%s", lines, stored)
		}
	})
}

func TestEditLetsAScriptAddAVariableWithItsOwnMarker(t *testing.T) {
	const before, host = "A=a\n" + marker + "PORT=80\n", marker + "HOST=a.test\n"
	for saved, want := range map[string]string{
		before + host:                         "HOST is readable",
		"A=a\n" + marker + "B=b\n" + host:     "B stays encrypted",
		before + marker + "TOKEN=" + password: "TOKEN stays encrypted",
	} {
		f, _ := newFileFixture(t, "a.env", before, byMarker)
		f.must(f.save("a.env", saved))
		f.expectReport(want)
		f.expectNoPassword()
	}
}

// An empty variable may have got its marker by accident, and no name shows for certain that it is harmless.
func TestP11EditNamesAnEmptyVariableThatGetsAReadableValue(t *testing.T) {
	f, _ := newFileFixture(t, "a.env", "A=a\n"+marker+"PORT=\n", byMarker)
	f.must(f.save("a.env", "A=a\n"+marker+"PORT=80\n"+marker+"HOST=a.test\n"))
	f.expectReport("PORT is readable")
	f.expectReport("HOST is readable")
}

func TestP11EditKeepsCommentsAboveAMarker(t *testing.T) {
	const comments = "#A=" + password + "\n# it was " + password + "\n"
	f, id := newFileFixture(t, "a.env", "A="+password+"\nB=b\n"+marker+"PORT=80\n", byMarker)
	f.must(f.save("a.env", "B=b\n"+marker+comments+"PORT=81\n"+marker+comments))
	f.expectNoPassword()
	if got := f.decrypt("a.env", id); got != "B=b\n"+comments+marker+"PORT=81\n"+comments {
		t.Errorf("the file has:\n%s", got)
	}
}

func TestP11EditRefusesWhatTheRuleWouldLeaveReadable(t *testing.T) {
	const (
		env      = "TAG=1\nOTHER=x\nPASSWORD=" + password + "\n"
		manifest = plainSecret + "  user: app\n"
		values   = "db:\n  " + marker + "  port: 1\n  key: " + password + "\nother: x\n"
	)
	onlyMarked, onlyUser := sops.Rules{EncryptedCommentRegex: "not secret"}, sops.Rules{EncryptedRegex: "^user$"}
	for name, tc := range map[string]struct {
		file, text string
		rules      sops.Rules
		old, new   string
		want       string
	}{
		"renamed":         {"a.env", env, byName, "PASSWORD", "PW", "PW"},
		"added":           {"a.env", "OTHER=x\n", byName, "\n", "\nPW=" + password + "\n", "PW"},
		"commented out":   {"a.env", env, byName, "PASSWORD", "#PASSWORD", "PASSWORD"},
		"a new comment":   {"a.env", "OTHER=x\n", byName, "\n", "\n#PW=" + password + "\n", "PW"},
		"in a remark":     {"a.env", env, byName, "TAG", "# it is " + password + " now\nTAG", "PASSWORD"},
		"joined lines":    {"a.env", env, byName, "1\nOTHER=x\n", "1", "TAG"},
		"suffix":          {"a.yaml", "b: b\na: " + password, sops.Rules{}, "a:", "a_unencrypted:", "a_unencrypted"},
		"marker in YAML":  {"a.yaml", values, byMarker, "  port: 1\n", "", "db.key"},
		"removed marker":  {"a.yaml", marker + "a: " + password + "\n", onlyMarked, marker, "", "a"},
		"made a label":    {"a.yaml", plainSecret, bySection, "stringData:\n", "  labels:\n  ", "labels.password"},
		"comment in YAML": {"a.yaml", plainSecret, bySection, "stringData:\n  p", "# p", "password"},
		"a short value":   {"a.yaml", manifest, bySection, "stringData:", "# user: app\nstringData:", "user"},
		"a Secret's key": {
			"a.yaml", strings.Replace(manifest, password, "x", 1), onlyUser, "  user", "  a: hunter2\n  user", "Data.a",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f, _ := newFileFixture(t, tc.file, tc.text, tc.rules)
			saved := strings.Replace(tc.text, tc.old, tc.new, 1)
			f.expectError(tc.want+" would be readable", func() error { return f.save(tc.file, saved) })
			f.expectNoPassword()
		})
	}
}

func TestEditAsksNothingAboutHarmlessChanges(t *testing.T) {
	const env = "NAME=staging\n" + marker + "HOST=staging.test\n" + marker + "PORT=\n"
	for name, tc := range map[string]struct {
		file, text string
		rules      sops.Rules
		old, new   string
	}{
		"a readable value": {"a.env", env, byMarker, "staging.test", "www.staging.test"},
		"both at once":     {"a.env", env, byMarker, "staging\n" + marker + "HOST=", "x\n" + marker + "HOST=www."},
		"an old setting":   {"a.env", "OTHER=x\nTAG=1\n", byName, "TAG=1", "# Note: it is new\n#TAG=1\nTAG=2"},
		"a label":          {"a.yaml", plainSecret, bySection, "db\n", "db\n  labels:\n    a: b\n# Note: c\n"},
	} {
		t.Run(name, func(t *testing.T) {
			f, _ := newFileFixture(t, tc.file, tc.text, tc.rules)
			f.must(f.save(tc.file, strings.Replace(tc.text, tc.old, tc.new, 1)))
			if want := "Updated " + tc.file + ".\n" + deployAdvice + "\n"; f.err.String() != want {
				t.Errorf("the report is:\n%s", &f.err)
			}
		})
	}
}

func TestP11MergeMakesNoValueReadable(t *testing.T) {
	const marked, changed = marker + "A=old\nB=b\n", "A=" + password + "\nB=b\n"
	for _, sides := range [][2]string{{marked, changed}, {changed, marked}} {
		f, id := newFileFixture(t, "a.env", "A=old\nB=b\n", byMarker)
		f.write("base", f.read("a.env"))
		f.branch("ours", sides[0], id)
		f.branch("theirs", sides[1], id)
		f.expectError("A would be readable", f.merge)
	}
}

func TestMergeKeepsWhatEitherBranchHasReadable(t *testing.T) {
	f, id := newFileFixture(t, "a.env", "A=a\nB=b\n", byMarker)
	f.write("base", f.read("a.env"))
	f.branch("ours", marker+"A=1\nB=b\n", id)
	f.branch("theirs", "A=a\nB="+password+"\n"+marker+"C=2\n", id)
	f.must(f.merge())
	f.expectNoPassword()
}

func TestP11RekeyAndOverwriteMakeNoValueReadable(t *testing.T) {
	text := plainSecret + "  " + marker + "  user: app\n  token: " + password + "\n"
	rules := sops.Rules{UnencryptedCommentRegex: "not secret"}
	text = marker + strings.NewReplacer("kind", marker+"kind", "metadata", marker+"metadata").Replace(text)
	f, id := newFileFixture(t, "db.sops.yaml", text, rules)
	f.expectError("stringData.user would stay in plain text", func() error {
		return f.create(Secret{Name: "db", Literals: []string{"user=" + password}, Overwrite: true})
	})
	f.write(filepath.Join(f.home, "value"), "\x00") // it moves to data, so its line leaves stringData
	f.must(f.create(Secret{Name: "db", Files: []string{"user=" + filepath.Join(f.home, "value")}, Overwrite: true}))
	f.expectNoPassword()
	recipients := id.public + "," + f.newIdentity().public
	f.write(sopsConfigFile, "creation_rules: [{encrypted_regex: ^none$, age: '"+recipients+"'}]")
	f.must(f.workspace().Rekey(t.Context(), []string{"db.sops.yaml"}))
	f.expectNoPassword()
}

func TestP11EncryptNamesWhatStaysReadable(t *testing.T) {
	f, _ := newKeyedFixture(t)
	f.write(".env", "TAG=1\nPASSWORD=a\nURL=postgres://app:"+password+"@db\n#OLD_TOKEN=b\nAPI_TOKEN=\nDB_PW=${A}\n")
	f.must(f.workspace().Encrypt([]string{".env"}, "PASSWORD"))
	f.expectReport("readable: TAG, URL, API_TOKEN, DB_PW.\n")
	f.expectReport(".env:3: URL looks like a password")
	f.expectReport(".env:4: OLD_TOKEN looks like a password")
	if report := f.err.String(); strings.Count(report, "looks like") != 2 || strings.Contains(report, password) {
		t.Errorf("the report is:\n%s", report)
	}
}

func TestEditTakesAValueOfSeveralLinesAsComposeDoes(t *testing.T) {
	const port = marker + "PORT=80\n"
	f, id := newFileFixture(t, "a.env", port, byMarker)
	f.must(f.save("a.env", port+"KEY=\"BEGIN\n"+password+"==\nEND\"\n  # a comment\n"))
	f.expectNoPassword()
	if got := f.decrypt("a.env", id); got != port+`KEY="BEGIN\n`+password+`==\nEND"`+"\n# a comment\n" {
		t.Errorf("the file has:\n%s", got)
	}
}

func TestP8EditRefusesAValueThatTheClusterWouldReject(t *testing.T) {
	const port = marker + "PORT=80\n"
	f, _ := newFileFixture(t, "a.env", port, byMarker)
	t.Setenv("TMPDIR", t.TempDir()) // for the draft
	f.expectError("MAIL_FROM in a.env: an encrypted value cannot use variables",
		func() error { return f.save("a.env", port+`MAIL_FROM="${APP_NAME}"`) })
}
