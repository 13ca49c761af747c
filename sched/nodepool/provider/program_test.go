//go:build linux

package provider

import (
	"context"
	"encoding/base64"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/internal/jointoken"
)

// script returns a Program that runs shell commands in a directory of their own.
func script(t *testing.T, commands string) (p *Program, dir string) {
	t.Helper()
	dir = t.TempDir()
	path := filepath.Join(dir, "provider")
	if err := os.WriteFile(path, []byte("#!/bin/sh\ncd \"${0%/*}\"\n"+commands+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	p, err := NewProgram(path)
	if err != nil {
		t.Fatal(err)
	}
	return p, dir
}

func read(t *testing.T, dir, name string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func TestProgramGetsRequestsOnlyOnStandardInput(t *testing.T) {
	t.Setenv("MAINSTAY_GIT_TOKEN", "of-the-server")
	t.Setenv("SOPS_AGE_KEY", "of-the-server")
	t.Setenv("CLOUD_TOKEN", "of-the-cloud")
	p, dir := script(t, `echo "$*" >>args; cat >>stdin; env >>env; echo '{"machines": []}'`)
	_, listErr := p.List(t.Context(), ListRequest{Cluster: "home"})
	createErr := p.Create(t.Context(), CreateRequest{
		Cluster:    "home",
		Pool:       "big",
		Name:       "big-1",
		Parameters: map[string]string{"type": "$(touch ran)\n\""},
		Servers:    []string{"s1:7443"},
		Token:      "the-token",
	})
	deleteErr := p.Delete(t.Context(), DeleteRequest{Cluster: "home", Name: "big-1"})
	if err := errors.Join(listErr, createErr, deleteErr); err != nil {
		t.Fatal(err)
	}
	want := `{"cluster":"home"}
{"cluster":"home","pool":"big","name":"big-1","parameters":{"type":"$(touch ran)\n\""},` +
		`"servers":["s1:7443"],"token":"the-token"}
{"cluster":"home","name":"big-1"}
`
	if diff := cmp.Diff(want, read(t, dir, "stdin")); diff != "" {
		t.Error(diff)
	}
	if args := read(t, dir, "args"); args != "list\ncreate\ndelete\n" {
		t.Errorf("the arguments are %q", args)
	}
	env := read(t, dir, "env")
	for value, want := range map[string]bool{"of-the-cloud": true, "of-the-server": false, "the-token": false} {
		if got := strings.Contains(env, value); got != want {
			t.Errorf("%s is in the environment: %t", value, got)
		}
	}
}

func TestProgramListsMachines(t *testing.T) {
	p, _ := script(t, `echo progress >&2
echo '{"machines": [{"cluster": "home", "pool": "big", "name": "big-1", "created": "2026-01-02T03:04:05Z", "id": 7}]}'`)
	got, err := p.List(t.Context(), ListRequest{Cluster: "home"})
	want := []Machine{{"home", "big", "big-1", time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Error(err, diff)
	}
}

// P3 and P12: a list that may be incomplete, or may have others' machines, is not used.
func TestProgramRejectsDoubtfulLists(t *testing.T) {
	const good = `{"cluster": "home", "pool": "big", "name": "big-1", "created": "2026-01-02T03:04:05Z"}`
	list := func(machines string) string { return `echo '{"machines": [` + machines + `]}'` }
	renamed := func(old string) string { return list(strings.Replace(good, old, "other", 1)) }
	for name, tc := range map[string]struct{ commands, says string }{
		"no output":       {"true", "not of the form"},
		"cut off":         {`echo '{"machines": ['`, "not of the form"},
		"two pages":       {list(good) + ";" + list(""), "not of the form"},
		"no list":         {`echo '{"error": "denied"}'`, "no list of machines"},
		"null":            {`echo '{"machines": null}'`, "no list of machines"},
		"failure":         {list(good) + "; echo page 2 failed >&2; exit 3", "list: exit status 3: page 2 failed"},
		"endless":         {"yes", "larger than 16 MiB"},
		"another cluster": {renamed("home"), `machine "big-1" has the cluster "other"`},
		"no name":         {renamed("name"), "machines[0] has no name"},
		"no pool":         {renamed("pool"), "has no pool"},
		"no time":         {renamed("created"), "has no time"},
		"duplicate":       {list(good + "," + good), "listed twice"},
	} {
		t.Run(name, func(t *testing.T) {
			p, _ := script(t, tc.commands)
			got, err := p.List(t.Context(), ListRequest{Cluster: "home"})
			if got != nil || err == nil || !strings.Contains(err.Error(), tc.says) {
				t.Errorf("List = %v, %v; want an error with %q", got, err, tc.says)
			}
		})
	}
}

func TestP11ProgramErrorsHaveNoToken(t *testing.T) {
	token := jointoken.New("pin").String()
	secret := token[strings.LastIndex(token, ".")+1:]
	p, dir := script(t, `cat >/dev/null; echo "bad input: $(cat token)" >&2
[ $1 = list ] || exit 1
echo "{\"machines\": [{\"name\": \"$(cat token)\"}]}"`)
	if err := os.WriteFile(filepath.Join(dir, "token"), []byte(token), 0o600); err != nil {
		t.Fatal(err)
	}
	_, listErr := p.List(t.Context(), ListRequest{Cluster: "home"})
	createErr := p.Create(t.Context(), CreateRequest{Token: token})
	for _, err := range []error{listErr, createErr, p.Delete(t.Context(), DeleteRequest{})} {
		if err == nil || strings.Contains(err.Error(), secret) || !strings.Contains(err.Error(), "(hidden)") {
			t.Errorf("err = %v", err)
		}
	}
}

func TestStandardErrorBecomesOneShortLineWithoutSecrets(t *testing.T) {
	const secret = "abcdefghijklmnopqrstuvwxyzabcdef"
	encoded := base64.StdEncoding.EncodeToString([]byte("TOKEN=" + secret + "\n"))
	for name, tc := range map[string]struct{ stderr, want string }{
		"lines":      {"no capacity\r\n\x1b[1m  in fsn1\xff\n", "no capacity [1m in fsn1"},
		"error code": {"InsufficientInstanceCapacity", "InsufficientInstanceCapacity"},
		"secret":     {"token=" + secret + ".", "token=(hidden)."},
		"Base64":     {encoded[:26] + "\n" + encoded[26:], "(hidden) (hidden)"},
		"cut secret": {secret + strings.Repeat(" ", maxTailBytes-15) + "end", "end"},
		"long":       {strings.Repeat("a ", 1<<20) + "it", "…" + strings.Repeat("a ", maxMessageBytes/2-1) + "it"},
	} {
		var b tailBuffer
		io.WriteString(&b, tc.stderr)
		if got := b.message(); got != tc.want || len(b.data) > maxTailBytes {
			t.Errorf("%s: message = %q from %d bytes, want %q", name, got, len(b.data), tc.want)
		}
	}
}

func TestProgramIsKilledAfterTimeout(t *testing.T) {
	p, _ := script(t, "exec sleep 600")
	p.changeTimeout, p.listTimeout = time.Millisecond, time.Millisecond
	_, listErr := p.List(t.Context(), ListRequest{})
	createErr := p.Create(t.Context(), CreateRequest{})
	for _, err := range []error{listErr, createErr, p.Delete(t.Context(), DeleteRequest{})} {
		if err == nil || !strings.Contains(err.Error(), "killed after 1ms") {
			t.Errorf("err = %v", err)
		}
	}
}

func TestProgramIsKilledWithItsChildren(t *testing.T) {
	p, dir := script(t, "sleep 600 >pipe & wait")
	path := filepath.Join(dir, "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- p.Create(ctx, CreateRequest{}) }()
	pipe, err := os.Open(path) // returns once the child has opened the other end
	if err != nil {
		t.Fatal(err)
	}
	defer pipe.Close()
	cancel()
	if err := <-result; !errors.Is(err, context.Canceled) {
		t.Errorf("err = %v", err)
	}
	pipe.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := io.ReadAll(pipe); err != nil {
		t.Errorf("the child is still running: %v", err)
	}
}

// A provider may leave a process running, such as a virtual machine.
func TestProgramSucceedsWhileChildKeepsOutputOpen(t *testing.T) {
	p, dir := script(t, "sleep 600 & printf $! >pid")
	p.pipeTimeout = time.Millisecond
	if err := p.Create(t.Context(), CreateRequest{}); err != nil {
		t.Error(err)
	}
	pid, err := strconv.Atoi(read(t, dir, "pid"))
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Errorf("the child is not running: %v", err)
	}
}

func TestNewProgramRejectsWhatCannotRun(t *testing.T) {
	for _, name := range []string{"/bin/sh -c true", t.TempDir(), "./program.go"} {
		if _, err := NewProgram(name); err == nil || !strings.Contains(err.Error(), "without arguments") {
			t.Errorf("NewProgram(%q): %v", name, err)
		}
	}
}

func TestServeRejectsIncompleteRequests(t *testing.T) {
	for _, tc := range []struct{ verb, stdin, says string }{
		{"remove", `{"cluster": "home", "name": "a"}`, "create, delete or list"},
		{"list", ``, "read the JSON request"},
		{"list", `{}`, "no cluster"},
		{"delete", `{"cluster": "home"}`, "no name"},
		{"create", `{"cluster": "home", "name": "a", "pool": "big", "servers": ["s1"]}`, "a token"},
	} {
		err := Serve(t.Context(), nil, []string{tc.verb}, strings.NewReader(tc.stdin), io.Discard)
		if err == nil || !strings.Contains(err.Error(), tc.says) {
			t.Errorf("%s %s: %v, want an error with %q", tc.verb, tc.stdin, err, tc.says)
		}
	}
}
