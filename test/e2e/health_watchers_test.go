//go:build integration

package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// watchers is a fleet, and everything that tells people about its health.
type watchers struct {
	*fleet
	page   *pageSession
	alerts *alertReceiver
}

// healthReport is the output of `mainstay health -o json`.
type healthReport struct {
	State, Command string
	Findings       []healthFinding
}

type healthFinding struct{ State, Since, Cause, Command string }

// is returns an error unless the report has the state, and exactly one failure with all the parts in its cause.
func (r healthReport) is(state string, parts []string) (failure healthFinding, err error) {
	var causes []string
	for _, f := range r.Findings {
		if f.State == "Degraded" || f.State == "Down" {
			failure, causes = f, append(causes, f.Cause)
		}
	}
	if r.State != state || len(causes) != min(len(parts), 1) {
		return failure, fmt.Errorf("%s, want %s: %+v", r.State, state, r.Findings)
	}
	return failure, findLine(failure.Cause+"\n", parts...)
}

func (w *watchers) health() (report healthReport, exitCode int) {
	out, err := w.try("health", "-o", "json")
	_ = json.Unmarshal([]byte(out), &report) // an empty report matches nothing
	return report, exitCodeOf(err)
}

func exitCodeOf(err error) int {
	if exit := new(exec.ExitError); errors.As(err, &exit) {
		return exit.ExitCode()
	}
	if err != nil {
		return -1
	}
	return 0
}

// outage runs a subtest that breaks and repairs something. It must cause one alert, which is then resolved.
// breakAndRepair waits for that alert with expect.
func (w *watchers) outage(t *testing.T, name string, breakAndRepair func(*testing.T)) {
	t.Helper()
	mustRun(t, name, func(t *testing.T) {
		w.expect(t, "Healthy")
		eventually(t, "no alert is firing", w.alerts.resolved)
		w.alerts.reset()
		breakAndRepair(t)
		w.expect(t, "Healthy")
		eventually(t, "the alert is resolved", w.alerts.resolved)
		if fired, bodies := w.alerts.history(); fired > 1 || strings.Contains(bodies, "hunter2") {
			t.Errorf("%d alerts have fired, want one without a container's output:\n%s", fired, bodies)
		}
	})
}

// expect waits until `health`, `status`, the web UI and the alerts agree on a state. A failure's cause must have all
// the parts.
func (w *watchers) expect(t *testing.T, state string, parts ...string) (failure healthFinding) {
	t.Helper()
	wantCode := min(len(parts), 1)
	eventually(t, "health is "+state, func() (err error) {
		report, code := w.health()
		if failure, err = report.is(state, parts); err == nil && code != wantCode {
			err = fmt.Errorf("it exits with %d", code)
		}
		return err
	})
	eventually(t, "status is "+state, func() error {
		out, err := w.try("status")
		if headline, _, _ := strings.Cut(out, "\n"); !strings.Contains(headline, state) || exitCodeOf(err) != wantCode {
			return fmt.Errorf("it exits with %d:\n%s", exitCodeOf(err), out)
		}
		return findLine(oneLine(out)+"\n", parts...)
	})
	eventually(t, "the web UI is "+state, func() error {
		var home struct{ Health healthReport }
		err := w.page.get("home", &home)
		if err == nil {
			_, err = home.Health.is(state, parts)
		}
		return err
	})
	if len(parts) > 0 {
		eventually(t, "an alert fires", func() error { return w.alerts.firing(state) })
		t.Logf("%s: %s", state, failure.Cause)
	}
	return failure
}

// execAsRoot runs a command in a Pod, as root on the server. No role allows it.
func (w *watchers) execAsRoot(t *testing.T, pod string, command ...string) {
	t.Helper()
	args := append([]string{"MAINSTAY_DATA_DIR=" + w.data, w.bin, "exec", pod, "--"}, command...)
	w.host.Run(t, "env", args...)
}

// editAndCommit runs a command that edits the repository's files, and waits until the commit has converged.
func (w *watchers) editAndCommit(t *testing.T, args ...string) {
	t.Helper()
	w.host.Run(t, "env", append([]string{"-C", w.repo, w.bin}, args...)...)
	w.git(t, "commit", "-qam", strings.Join(args, " "))
	w.converge(t, w.head(t))
}

// replaceIn edits a file of the repository, and adds it to the index.
func (w *watchers) replaceIn(t *testing.T, file, old, replacement string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(w.repo, file))
	if err != nil || !strings.Contains(string(text), old) {
		t.Fatalf("%s lacks %q: %v", file, old, err)
	}
	w.write(t, map[string]string{file: strings.Replace(string(text), old, replacement, 1)})
}

// alertReceiver is a webhook for alerts.
type alertReceiver struct {
	url string

	mu       sync.Mutex
	severity map[string]string // of each alert since the last reset, by ID; "" once it is resolved
	counted  map[string]bool   // the IDs of those that a busy machine does not explain
	bodies   strings.Builder
}

func newAlertReceiver(t *testing.T, address netip.Addr) *alertReceiver {
	listener, err := net.Listen("tcp", netip.AddrPortFrom(address, 0).String())
	if err != nil {
		t.Fatal(err)
	}
	r := &alertReceiver{url: "http://" + listener.Addr().String()}
	r.severity, r.counted = map[string]string{}, map[string]bool{}
	server := &http.Server{Handler: r}
	go server.Serve(listener) // until Close
	t.Cleanup(func() { server.Close() })
	return r
}

// settings returns the files that send alerts to the receiver, sooner than by default.
func (r *alertReceiver) settings() map[string]string {
	return map[string]string{
		"mainstay.yaml": aCluster + `spec:
  alerts:
    fireAfter: 3s
    resolveAfter: 2s
    receivers: [{name: team, type: json, secretRef: {name: alerts}}]
`,
		"alerts.yaml": "apiVersion: v1\nkind: Secret\nmetadata: {name: alerts}\nstringData: {url: '" + r.url + "'}\n",
	}
}

func (r *alertReceiver) ServeHTTP(_ http.ResponseWriter, req *http.Request) {
	body, _ := io.ReadAll(req.Body) // an incomplete message has no alerts
	var message struct {
		Alerts []struct{ ID, Status, Severity, Reason string }
	}
	_ = json.Unmarshal(body, &message)
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(&r.bodies, "%s\n", body)
	for _, alert := range message.Alerts {
		if r.severity[alert.ID] = alert.Severity; alert.Status == "resolved" {
			r.severity[alert.ID] = ""
		}
		if alert.Reason != "EngineResponsive" {
			r.counted[alert.ID] = true
		}
	}
}

func (r *alertReceiver) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.severity)
	clear(r.counted)
	r.bodies.Reset()
}

func (r *alertReceiver) history() (fired int, bodies string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.counted), r.bodies.String()
}

// firing returns an error unless an alert is firing for the state.
func (r *alertReceiver) firing(state string) error {
	want := map[string]string{"Down": "critical", "Degraded": "warning"}[state]
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, severity := range r.severity {
		if severity == want {
			return nil
		}
	}
	return fmt.Errorf("no %s alert is firing:\n%s", want, &r.bodies)
}

// resolved returns an error while any alert is firing.
func (r *alertReceiver) resolved() error {
	if r.firing("Down") == nil || r.firing("Degraded") == nil {
		_, bodies := r.history()
		return errors.New(bodies)
	}
	return nil
}

// pageSession reads the web UI's data, as a browser does.
type pageSession struct {
	client   *http.Client
	url, key string
}

const pageKeyHeader = "Mainstay-Page-Key"

// signIn signs in with a link from `mainstay open`.
func (f *fleet) signIn(t *testing.T) *pageSession {
	t.Helper()
	ca, err := os.ReadFile(filepath.Join(f.data, "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	trusted := &tls.Config{RootCAs: x509.NewCertPool()}
	trusted.RootCAs.AppendCertsFromPEM(ca)
	jar, _ := cookiejar.New(nil) // never fails
	s := &pageSession{client: &http.Client{Jar: jar, Transport: &http.Transport{TLSClientConfig: trusted}}}
	t.Cleanup(s.client.CloseIdleConnections)
	url, link, _ := strings.Cut(strings.TrimSpace(f.mainstay(t, "open", "--no-browser")), "#link=")
	response, err := s.client.Post(url+"session", "application/json", strings.NewReader(`{"link": "`+link+`"}`))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	s.url, s.key = url, response.Header.Get(pageKeyHeader)
	return s
}

func (s *pageSession) get(view string, result any) error {
	request, err := http.NewRequest(http.MethodGet, s.url+"data/"+view, nil)
	if err != nil {
		return err
	}
	request.Header.Set(pageKeyHeader, s.key)
	response, err := s.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return json.NewDecoder(response.Body).Decode(result)
}
