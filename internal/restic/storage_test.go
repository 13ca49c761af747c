package restic

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/test/s3test"
)

const (
	testPath     = "prod/shop/data"
	testPassword = "repository-password"
)

var someID = strings.Repeat("ab", 32)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t testing.TB, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		t.Fatalf("error = %v, want %q", err, want)
	}
}

func writeFile(t testing.TB, path, content string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(content), 0o644))
}

func openRepo(t testing.TB, target string, credentials map[string][]byte) *Repo {
	t.Helper()
	cfg := Config{Target: target, Path: testPath, Password: redact.NewSecret(testPassword), Credentials: credentials}
	cfg.CacheDir, cfg.Store = t.TempDir(), "store"
	repo, err := Open(cfg)
	must(t, err)
	t.Cleanup(repo.Close)
	return repo
}

func TestNoBackupOnlyIfCertain(t *testing.T) {
	dirWith := func(file string) string {
		dir := t.TempDir()
		writeFile(t, filepath.Join(dir, testPath, file), "x")
		return dir
	}
	web := func(status int, body string) string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodHead && status == http.StatusOK {
				w.WriteHeader(http.StatusNotFound)
				return
			}
			w.WriteHeader(status)
			_, _ = io.WriteString(w, body)
		}))
		t.Cleanup(server.Close)
		return server.URL
	}
	s3, down := s3test.Start(t, "127.0.0.1:0"), s3test.Start(t, "127.0.0.1:0")
	down.Down()
	pack := "broken/" + testPath + "/data/ab/" + someID
	_, err := s3.Objects.PutObject(s3test.Bucket, pack, nil, strings.NewReader("x"), 1, nil)
	must(t, err)
	for name, tc := range map[string]struct{ target, want string }{
		"empty directory":       {t.TempDir(), ""},
		"interrupted init":      {dirWith("keys/" + someID), ""},
		"missing directory":     {t.TempDir() + "/unmounted", "mount it"},
		"directory, no config":  {dirWith("data/ab/" + someID), "no config file"},
		"empty bucket":          {s3.Target(), ""},
		"missing bucket":        {s3.Target() + "-typo", "the bucket does not exist"},
		"bucket, no config":     {s3.Target() + "/broken", "no config file"},
		"S3 is down":            {down.Target(), "backup target: "},
		"S3 denies":             {"s3:" + web(403, "") + "/b", "check the keys"},
		"proxy without S3":      {"s3:" + web(404, "") + "/b", "404"},
		"web page, not S3":      {"s3:" + web(200, "<html></html>") + "/b", "no list of objects"},
		"empty REST server":     {"rest:" + web(200, "[]"), ""},
		"REST denies":           {"rest:" + web(401, ""), "access denied"},
		"proxy without REST":    {"rest:" + web(404, ""), "404"},
		"web page, not REST":    {"rest:" + web(200, "<html></html>"), "no list of files"},
		"REST server no config": {"rest:" + web(200, `[{"name":"`+someID+`"}]`), "no config file"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := openRepo(t, tc.target, s3test.Credentials()).Snapshots(t.Context())
			wantError(t, err, tc.want)
		})
	}
}

func TestS3FollowsTheBucketsRegion(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Authorization"), "/garage/s3/") {
			http.Error(w, "<Error><Region>garage</Region></Error>", http.StatusBadRequest)
			return
		}
		_, _ = io.WriteString(w, "<ListBucketResult/>")
	}))
	defer server.Close()
	_, err := openRepo(t, "s3:"+server.URL+"/b", s3test.Credentials()).Snapshots(t.Context())
	must(t, err)
}

func TestP11SecretsAreOnlyInResticsEnvironment(t *testing.T) {
	t.Setenv("RESTIC_PASSWORD_COMMAND", "inherited")
	credentials := map[string][]byte{keyRESTUser: {'u'}, keyRESTPassword: []byte("p/w d")}
	repo := openRepo(t, "rest:http://127.0.0.1", credentials)
	cmd := repo.newCmd(t.Context(), command{args: []string{"init"}})
	must(t, repo.runRelayed(nil, func(location string) error {
		cmd.Env = append(cmd.Env, location)
		return nil
	}))
	var output errorOutput
	output.add([]byte("Fatal: " + strings.Join(cmd.Env[len(cmd.Env)-3:], " ") + " p/w d"))
	visible := fmt.Sprint(cmd.Args, repo.explain("init", io.EOF, &output))
	for _, secret := range []string{testPassword, "p/w d", "p%2Fw"} {
		if strings.Contains(visible, secret) {
			t.Errorf("%s is in %s", secret, visible)
		}
	}
	if strings.Contains(fmt.Sprint(cmd.Env), "inherited") {
		t.Error("restic inherits the environment")
	}
}

func TestP14ErrorsDoNotNameTheTarget(t *testing.T) {
	const s3, sftp = "s3:https://nas.example.com:9000/vault", "sftp:ada@nas:/srv/vault"
	for _, tc := range []struct{ target, text, want string }{
		{"/mnt/vault/", "write /mnt/vault/a/locks/1: no space", "write <target>/a/locks/1: no space"},
		{"/data", "open /database/data/a: denied", "open /database/data/a: denied"},
		{s3, "create " + s3 + "/a: denied", "create <target>: denied"},
		{s3, `Get "https://nas.example.com:9000/vault/?location=": EOF`, `Get "<target>": EOF`},
		{s3, "lookup vault.nas.example.com on 192.0.2.1:53: no such host", "lookup <target> on <target>: no such host"},
		{s3, "dial tcp [2001:db8::1]:9000: refused", "dial tcp <target>: refused"},
		{s3, "certificate is valid for a, b, not nas.example.com", "certificate is not valid for <target>"},
		{sftp, "ada@nas: Permission denied", "<target>: Permission denied"},
		{sftp, "create " + sftp + "/a failed: mkdir /srv/vault/a", "create <target>/a failed: mkdir <target>/a"},
	} {
		repo := Repo{cfg: Config{Target: tc.target}}
		if got := repo.scrub(tc.text); got != tc.want {
			t.Errorf("%s became %s, want %s", tc.text, got, tc.want)
		}
	}
}

func TestResticDoesNotRetryForLong(t *testing.T) {
	aborted := false
	output := errorOutput{abort: func(error) { aborted = true }}
	for _, delay := range []string{"1.2s", "31.5s"} {
		output.add([]byte("Save(<data/1f>) returned error, retrying after " + delay + ": disk full"))
		if aborted != (delay == "31.5s") || output.reason() != "disk full" {
			t.Errorf("after %s: aborted = %v, reason = %q", delay, aborted, output.reason())
		}
	}
}

func TestCacheIsBounded(t *testing.T) {
	parent := t.TempDir()
	large, unused, used := openCache(parent, "a"), openCache(parent, "b"), openCache(parent, "c")
	writeFile(t, large.recordsFile(), "")
	must(t, os.Truncate(large.recordsFile(), maxCacheBytes+1))
	must(t, os.Chtimes(string(unused), time.Time{}, time.Now().Add(-maxCacheAge-time.Hour)))
	large.trim()
	if left, _ := filepath.Glob(parent + "/*"); len(left) != 1 || left[0] != string(used) {
		t.Errorf("caches = %v, want only %s", left, used)
	}
}

func TestAppendOnlyTargetIsToldFromWrongCredentials(t *testing.T) {
	s3 := s3test.Start(t, "127.0.0.1:0")
	repo := openRepo(t, s3.Target(), s3test.Credentials())
	must(t, repo.checkDeletable(t.Context()))
	s3.DenyDeletes()
	wantError(t, repo.Forget(t.Context(), nil), "refuses deletion")
	wrong := s3test.Credentials()
	wrong[keyS3ID] = []byte("other")
	wantError(t, openRepo(t, s3.Target(), wrong).Forget(t.Context(), nil), "check the keys")

	for status, want := range map[int]string{http.StatusForbidden: "refuses deletion", http.StatusNotFound: ""} {
		rest := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodDelete {
				w.WriteHeader(status)
			}
		}))
		t.Cleanup(rest.Close)
		wantError(t, openRepo(t, "rest:"+rest.URL, nil).checkDeletable(t.Context()), want)
	}
}
