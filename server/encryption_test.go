package server

import (
	"bytes"
	"compress/zlib"
	"encoding/base64"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/archive"
	"github.com/mainstay-cluster/mainstay/internal/datadir"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/server/recovery"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/backup"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// plantedValue repeats nothing, so the log's compression leaves it as it is.
const plantedValue = "Zq7vK2xW9mJ4tR8bN3cY6hL1dF5gS0pA"

const plantedManifest = "apiVersion: v1\nkind: Secret\nmetadata: {name: db}\nstringData: {password: " +
	plantedValue + "}\n"

func hasPlantedSecret(r state.Reader) bool {
	secret, ok := state.Get[*corev1.Secret](r, state.Key{Namespace: "default", Name: "db"})
	return ok && string(secret.Data["password"]) == plantedValue
}

// regularFiles returns the content of the files at or below root, by their paths relative to it.
func regularFiles(t *testing.T, root string) map[string]string {
	t.Helper()
	files := map[string]string{}
	must(t, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		files[strings.TrimPrefix(path, root+"/")] = string(content)
		return err
	}))
	return files
}

// filesWith returns the files at or below root that hold value: as it is, in base64, or in a Git object.
func filesWith(t *testing.T, root, value string) []string {
	t.Helper()
	forms := []string{value}
	for skip := range 3 {
		forms = append(forms, base64.StdEncoding.EncodeToString([]byte(value[skip:skip+24])))
	}
	files := regularFiles(t, root)
	maps.DeleteFunc(files, func(_, content string) bool {
		content += inflateAll(content)
		return !slices.ContainsFunc(forms, func(form string) bool { return strings.Contains(content, form) })
	})
	return slices.Sorted(maps.Keys(files))
}

// inflateAll returns the plaintext of all zlib streams in content, wherever they begin.
func inflateAll(content string) string {
	const firstByte = 0x78
	var all bytes.Buffer
	for i := range len(content) {
		if content[i] != firstByte {
			continue
		}
		if r, err := zlib.NewReader(strings.NewReader(content[i:])); err == nil {
			_, _ = io.Copy(&all, r) // most matches are not real streams
		}
	}
	return all.String()
}

// serveOverHTTP returns the URL of the fixture's repository on a Git host.
func (s *fixture) serveOverHTTP(t *testing.T) string {
	t.Helper()
	git, err := exec.LookPath("git")
	must(t, err)
	host := httptest.NewServer(&cgi.Handler{
		Path:   git,
		Args:   []string{"http-backend"},
		Env:    []string{"GIT_PROJECT_ROOT=" + s.repo, "GIT_HTTP_EXPORT_ALL=1"},
		Stderr: io.Discard,
	})
	t.Cleanup(host.Close)
	return host.URL + "/.git"
}

// configureKey makes the fixture's next server follow repo, with key.
func (s *fixture) configureKey(repo string, key *agekey.Key) {
	s.configure = func(c *Config) { c.Git.Repo, c.Key = repo, key }
}

// caKeyLine returns a line from the middle of the CA's private key.
func caKeyLine(t *testing.T, running *server) string {
	t.Helper()
	_, key, err := running.ca.Export()
	must(t, err)
	lines := strings.Fields(string(key))
	return lines[slices.IndexFunc(lines, func(line string) bool { return len(line) == 64 })]
}

func mustNotReveal(t *testing.T, root string, values ...string) {
	t.Helper()
	for _, value := range values {
		if found := filesWith(t, root, value); len(found) > 0 {
			t.Errorf("P11: %s is in %v", value, found)
		}
	}
}

func TestP11KeyLeavesNoPlantedValueOnDisk(t *testing.T) {
	t.Parallel()
	for name, plainIn := range map[string][]string{"remote": {"git", "raft"}, "hosted": {"raft"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newFixture(t, map[string]string{"db.yaml": plantedManifest, "web.yaml": web})
			repo := gitsync.OwnRepository
			if name == "remote" {
				repo = s.serveOverHTTP(t)
			}
			var running *server
			var stop func() error
			start := func(key *agekey.Key) {
				s.configureKey(repo, key)
				running, stop = s.startUp(t)
				if name == "hosted" {
					s.gitUser(t, running, s.repo, object.RolePush).must(t, words("push CLUSTER main"))
				}
				until(t, running, "the head runs", activeAndConverged(s.head(t), 3))
				until(t, running, "the Secret is there", hasPlantedSecret)
			}
			start(nil)
			plainFile, caKey := s.save(t), caKeyLine(t, running)
			must(t, stop())
			for _, dir := range plainIn {
				if filesWith(t, filepath.Join(s.data, dir), plantedValue) == nil {
					t.Errorf("without a key, the value is not found in %s", dir)
				}
			}
			if filesWith(t, plainFile, plantedValue) == nil || filesWith(t, s.data+"/pki", caKey) == nil {
				t.Error("without a key, the value or the CA's key is not found")
			}
			for _, leftover := range []string{"reset/old", "raft/damaged/old", "restoring", "git-pulls"} {
				must(t, os.CopyFS(filepath.Join(s.data, leftover), os.DirFS(filepath.Dir(plainFile))))
			}

			key, _ := servertest.NewKey(t)
			s.commit(t, map[string]string{"db.yaml": plantedManifest + "# changed\n"})
			start(key)
			file := s.save(t)
			must(t, stop())
			mustNotReveal(t, s.data, plantedValue, caKey)
			mustNotReveal(t, file, plantedValue, caKey)

			for _, file := range []string{plainFile, file} {
				s.data = filepath.Join(t.TempDir(), "restored")
				_, err := recovery.Restore(t.Context(), file, s.data, key)
				must(t, err)
				mustNotReveal(t, s.data, plantedValue, caKey)
			}
			start(key)
			if caKeyLine(t, running) != caKey {
				t.Error("the restored cluster has another CA")
			}
		})
	}
}

func TestRotatedKeyOpensNothingAndChangesNothing(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"db.yaml": plantedManifest})
	old, oldSecret := servertest.NewKey(t)
	next, nextSecret := servertest.NewKey(t)
	both, err := agekey.Parse([]byte(oldSecret + "\n" + nextSecret))
	must(t, err)
	var file string
	for _, key := range []*agekey.Key{old, both, next} {
		s.configureKey(s.repo, key)
		running, stop := s.startUp(t)
		until(t, running, "the Secret is there", hasPlantedSecret)
		file = s.save(t)
		if list, err := s.admin().Servers(t.Context()); err != nil || !key.Matches(list[0].EncryptedFor) {
			t.Errorf("with key %v, the servers are %+v, %v", key, list, err)
		}
		must(t, stop())
	}
	before := regularFiles(t, s.data)
	for _, wrong := range []*agekey.Key{nil, old} {
		s.configureKey(s.repo, wrong)
		listener := s.listen(t)
		_, startErr := newServer(t.Context(), s.config(), listener)
		must(t, listener.Close())
		_, recoverErr := recovery.TakeSurvey(t.Context(), s.data, wrong)
		_, inspectErr := backup.Open(file, wrong)
		for _, err := range []error{startErr, recoverErr, inspectErr} {
			if err == nil || !strings.Contains(err.Error(), "encrypted for "+next.Recipients()[0]+", but") {
				t.Errorf("with key %v: %v", wrong, err)
			}
		}
	}
	after := regularFiles(t, s.data)
	if delete(after, "lock"); !maps.Equal(before, after) {
		t.Error("the data directory was changed")
	}
	if _, err := recovery.TakeSurvey(t.Context(), s.data, next); err != nil {
		t.Errorf("with the new key: %v", err)
	}
	// The key is lost: the server starts again with another one.
	_, err = recovery.Reset(s.data, recovery.StoreAndIdentity, time.Now())
	must(t, err)
	s.configureKey(s.repo, old)
	running, _ := s.startUp(t)
	until(t, running, "the cluster is rebuilt", hasPlantedSecret)
}

func TestDataDirectoryWithAPlainOldStoreIsNotCalledEncrypted(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"db.yaml": plantedManifest})
	key, _ := servertest.NewKey(t)
	s.configureKey(s.repo, key)
	claimsEncryption := func() bool {
		var log servertest.LockedBuffer
		cfg := s.config()
		cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
		started, err := newServer(t.Context(), cfg, addressOnly{})
		must(t, err)
		started.raft.Close()
		return strings.Contains(log.Drain(), "the data directory is encrypted")
	}
	if !claimsEncryption() {
		t.Error("a new data directory is not called encrypted")
	}
	old := filepath.Join(s.data, datadir.ResetDir, "old")
	must(t, os.MkdirAll(old, 0o700))
	must(t, os.MkdirAll(filepath.Join(old+archive.Suffix, "in-the-way"), 0o700))
	if claimsEncryption() {
		t.Error("the data directory is called encrypted")
	}
}
