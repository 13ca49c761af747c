package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/mainstay-cluster/mainstay/sched/nodepool/provider"
)

const (
	createBig1 = `{"cluster": "home", "pool": "big", "name": "big-1", "servers": ["10.0.0.2:7443", "10.0.0.3:7443"],
		"token": "mainstay1.a.b.c", "parameters": {"serverType": "cpx32", "image": "debian-13", "location": "fsn1"}}`
	deleteBig1 = `{"cluster": "home", "name": "big-1"}`
	listHome   = `{"cluster": "home"}`
)

// run is like the program. env adds to its environment.
func (m *mock) run(t *testing.T, env map[string]string, verb, request string) (string, error) {
	t.Helper()
	all := map[string]string{"HCLOUD_ENDPOINT": m.url, "HCLOUD_TOKEN": apiToken}
	maps.Copy(all, env)
	c, err := newCloud(func(name string) string { return all[name] })
	if err != nil {
		return "", err
	}
	c.api.firstDelay = 0
	var out strings.Builder
	err = provider.Serve(t.Context(), c, []string{verb}, strings.NewReader(request), &out)
	return out.String(), err
}

func (m *mock) mustRun(t *testing.T, verb, request string) string {
	t.Helper()
	out, err := m.run(t, nil, verb, request)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func labels(cluster string) map[string]string {
	return map[string]string{"mainstay.dev/cluster": cluster, "mainstay.dev/pool": "big"}
}

func TestCreateAndDeleteCanBeRepeated(t *testing.T) {
	m := newMock(t)
	const one = `{"machines":[{"cluster":"home","pool":"big","name":"big-1","created":"2016-01-30T23:50:00Z"}]}`
	for _, step := range []struct{ verb, request, want string }{
		{"create", createBig1, one},
		{"create", createBig1, one},
		{"delete", `{"cluster": "home", "name": "big-2"}`, one},
		{"delete", deleteBig1, `{"machines":[]}`},
		{"delete", deleteBig1, `{"machines":[]}`},
	} {
		m.mustRun(t, step.verb, step.request)
		if got := m.mustRun(t, "list", listHome); got != step.want+"\n" {
			t.Fatalf("after %s: %s, want %s", step.verb, got, step.want)
		}
	}
}

func TestCreatedServerStartsTheAgent(t *testing.T) {
	m := newMock(t)
	setup := filepath.Join(t.TempDir(), "setup")
	if err := os.WriteFile(setup, []byte("#!/bin/sh\ninstall it\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	env := map[string]string{
		"HCLOUD_SSH_KEY":      "ops",
		"HCLOUD_NETWORK":      "456",
		"HCLOUD_FIREWALL":     "38",
		"HCLOUD_SETUP_SCRIPT": setup,
	}
	if _, err := m.run(t, env, "create", createBig1); err != nil {
		t.Fatal(err)
	}
	want := []mockServer{{
		Name:       "big-1",
		ServerType: "cpx32",
		Image:      "debian-13",
		Location:   "fsn1",
		Labels:     labels("home"),
		SSHKeys:    []string{"ops"},
		Networks:   []int64{456},
		Firewalls:  []map[string]int{{"firewall": 38}},
		UserData: "#cloud-config\n" +
			`{"runcmd":[["/etc/mainstay/setup"],["systemctl","enable","--now","mainstay-agent"]],"write_files":[` +
			`{"content":"server: \"10.0.0.2:7443,10.0.0.3:7443\"\nnode-name: \"big-1\"\n",` +
			`"path":"/etc/mainstay/agent.yaml","permissions":"0644"},` +
			`{"content":"MAINSTAY_TOKEN=mainstay1.a.b.c\n","path":"/etc/mainstay/agent.env","permissions":"0600"},` +
			`{"content":"#!/bin/sh\ninstall it\n","path":"/etc/mainstay/setup","permissions":"0700"}]}` + "\n",
	}}
	if diff := cmp.Diff(want, m.servers, cmpopts.IgnoreUnexported(mockServer{})); diff != "" {
		t.Error(diff)
	}
}

func TestP12OthersServersAreNeitherListedNorDeleted(t *testing.T) {
	for _, theirs := range []map[string]string{nil, labels("work"), {"mainstay.dev/cluster": "home"}} {
		m := newMock(t)
		m.add(mockServer{Name: "big-1", Labels: theirs})
		if _, err := m.run(t, nil, "create", createBig1); errorCode(err) != "uniqueness_error" {
			t.Errorf("labels %v: create: %v", theirs, err)
		}
		m.mustRun(t, "delete", deleteBig1)
		if got := m.mustRun(t, "list", listHome); strings.Contains(got, "big-1") || len(m.servers) != 1 {
			t.Errorf("labels %v: the list is %s, and %d servers are left", theirs, got, len(m.servers))
		}
	}
}

func TestListMissesNoServerWhileOthersAreDeleted(t *testing.T) {
	const servers = 120
	m := newMock(t)
	for i := range servers {
		m.add(mockServer{Name: fmt.Sprint("big-", i), Labels: labels("home")})
	}
	m.before = func(http.ResponseWriter, *http.Request) bool {
		m.servers = m.servers[1:]
		return false
	}
	var list struct{ Machines []provider.Machine }
	if err := json.Unmarshal([]byte(m.mustRun(t, "list", listHome)), &list); err != nil {
		t.Fatal(err)
	}
	var got, want []string
	for _, machine := range list.Machines {
		got = append(got, machine.Name)
	}
	for _, s := range m.servers {
		want = append(want, s.Name)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestListFailsIfOnePageFails(t *testing.T) {
	m := newMock(t)
	for i := range 101 {
		m.add(mockServer{Name: fmt.Sprint("big-", i), Labels: labels("home")})
	}
	for body, says := range map[string]string{"<html>": "invalid character", "{}": "without a list of servers"} {
		m.before = func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Query().Get("page") != "2" {
				return false
			}
			fmt.Fprint(w, body)
			return true
		}
		if out, err := m.run(t, nil, "list", listHome); out != "" || !strings.Contains(fmt.Sprint(err), says) {
			t.Errorf("list = %q, %v; want an error with %q", out, err, says)
		}
	}
}

func TestAPIErrorsAreRetriedOrReported(t *testing.T) {
	for _, tc := range []struct {
		method      string
		status      int
		code        string
		times, sent int
		want        string // the error
	}{
		{"POST", 429, "rate_limit_exceeded", 2, 3, "<nil>"},
		{"POST", 429, "rate_limit_exceeded", 99, 5, "POST /servers: no (rate_limit_exceeded)"},
		{"POST", 403, "resource_limit_exceeded", 99, 1, "POST /servers: no (resource_limit_exceeded)"},
		{"DELETE", 423, "locked", 1, 2, "<nil>"},
		{"DELETE", 404, "not_found", 99, 1, "<nil>"},
		{"DELETE", 423, "protected", 99, 1, "DELETE /servers/1: no (protected)"},
	} {
		m, sent := newMock(t), 0
		m.before = func(w http.ResponseWriter, r *http.Request) bool {
			if r.Method != tc.method {
				return false
			}
			if sent++; sent <= tc.times {
				fail(w, tc.status, tc.code, "no")
			}
			return sent <= tc.times
		}
		_, err := m.run(t, nil, "create", createBig1)
		if err == nil {
			_, err = m.run(t, nil, "delete", deleteBig1)
		}
		if fmt.Sprint(err) != tc.want || sent != tc.sent {
			t.Errorf("%+v: %v after %d requests", tc, err, sent)
		}
	}
}

func TestMistakesAreExplained(t *testing.T) {
	for _, tc := range []struct{ variable, value, old, new, says string }{
		{variable: "HCLOUD_TOKEN", says: "HCLOUD_TOKEN is not set"},
		{variable: "HCLOUD_TOKEN", value: "wrong", says: "unable to authenticate"},
		{variable: "HCLOUD_NETWORK", value: "private", says: "HCLOUD_NETWORK must be a numeric ID"},
		{variable: "HCLOUD_SETUP_SCRIPT", value: "missing", says: "HCLOUD_SETUP_SCRIPT: open missing"},
		{old: "location", new: "user_data", says: `unknown parameter "user_data"`},
		{old: "cpx32", says: "needs the parameters serverType and image"},
	} {
		m := newMock(t)
		request := strings.Replace(createBig1, tc.old, tc.new, 1)
		_, err := m.run(t, map[string]string{tc.variable: tc.value}, "create", request)
		if !strings.Contains(fmt.Sprint(err), tc.says) || len(m.servers) > 0 {
			t.Errorf("%+v: %v, with %d servers", tc, err, len(m.servers))
		}
	}
	_, err := newMock(t).run(t, nil, "list", `{"cluster": "home,other"}`)
	if !strings.Contains(fmt.Sprint(err), "not a valid label value") {
		t.Errorf("a cluster's name with a comma: %v", err)
	}
}
