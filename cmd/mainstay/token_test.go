//go:build linux

package main

import (
	"bytes"
	"encoding/json"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/health/quorum"
	"github.com/mainstay-cluster/mainstay/server/admin"
	"github.com/mainstay-cluster/mainstay/server/join"
)

// testTokens are the tokens of the server in these tests.
var testTokens = []join.TokenInfo{
	{
		ID:      "newer",
		Role:    "server",
		Once:    true,
		State:   join.StateValid,
		Expires: time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC),
	},
	{ID: "older", Role: "agent", Uses: 12, State: "expired", Expires: time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)},
}

// startAdmin serves listed on the admin socket of a data directory, and returns the directory.
func startAdmin(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	socket, err := net.Listen("unix", filepath.Join(dir, "admin.sock"))
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /tokens", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(testTokens)
	})
	mux.HandleFunc("POST /users", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(admin.NewUser{Kubeconfig: []byte("kind: Config")})
	})
	mux.HandleFunc("DELETE /users", func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(2) })
	srv := &http.Server{Handler: mux}
	go func() { _ = srv.Serve(socket) }() // until Close
	t.Cleanup(func() { srv.Close() })
	return dir
}

func listTokens(t *testing.T, args ...string) string {
	t.Helper()
	var out, errOut bytes.Buffer
	cmd := root()
	cmd.SetOut(&out)
	cmd.SetErr(&errOut)
	if code := command.Execute(t.Context(), cmd, append([]string{"token", "list"}, args...)); code != 0 ||
		errOut.Len() > 0 {
		t.Fatalf("code %d: %s", code, &errOut)
	}
	return out.String()
}

func TestTokenCreatePrintsJoinHint(t *testing.T) {
	at := func(address string) []quorum.Member {
		return []quorum.Member{{Address: "other:7443"}, {Address: address, Leader: true}}
	}
	for name, tc := range map[string]struct {
		servers []quorum.Member
		want    string
	}{
		"reached by others": {at("m1:7443"),
			"# to join, run on the new host:  mainstay agent --server m1:7443 --token TOKEN"},
		"not known": {nil, "# to join, run on the new host:  mainstay agent --server HOST:7443 --token TOKEN"},
		"on loopback": {at("127.0.0.1:7443"),
			"# this server is not reachable from other hosts: first restart it with --listen 0.0.0.0:7443\n" +
				"# to join, run on the new host:  mainstay agent --server HOST:7443 --token TOKEN"},
	} {
		if got := joinHint("agent", tc.servers); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

func TestTokenListAsATable(t *testing.T) {
	want := []string{
		"ID      ROLE     STATE     JOINED   ONCE   EXPIRES",
		"newer   server   good      0        yes    " + testTokens[0].Expires.Local().Format(time.DateTime),
		"older   agent    expired   12       no     " + testTokens[1].Expires.Local().Format(time.DateTime),
	}
	got := strings.Split(strings.TrimSpace(listTokens(t, "--data-dir", startAdmin(t))), "\n")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestTokenListStructuredOutput(t *testing.T) {
	dir := startAdmin(t)
	for form, decode := range map[string]func([]byte, any) error{
		"json": json.Unmarshal,
		"yaml": func(data []byte, v any) error { return yaml.Unmarshal(data, v) },
	} {
		t.Run(form, func(t *testing.T) {
			var got []join.TokenInfo
			text := listTokens(t, "--data-dir", dir, "-o", form)
			if err := decode([]byte(text), &got); err != nil {
				t.Fatalf("%v:\n%s", err, text)
			}
			if diff := cmp.Diff(testTokens, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			if isJSON := json.Valid([]byte(text)); isJSON != (form == "json") {
				t.Errorf("is it JSON? %t:\n%s", isJSON, text)
			}
		})
	}
}
