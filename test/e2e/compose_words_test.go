//go:build integration

package e2e

import (
	"regexp"
	"strings"
	"testing"
)

const (
	siteProject = `x-mainstay: {adopt: true}
services:
  web:
    image: "hello:1.0"
    restart: unless-stopped
    expose: [8080]
    environment: {GREETING: "${GREETING}", DB_PASSWORD: "${DB_PASSWORD}"}
    x-mainstay: {host: shop.example.com}
`
	brokenProject = `services:
  missing: {image: "127.0.0.1:9/missing:1"}
  always: {image: "hello:latest", pull_policy: always}
  never: {image: "absent:1", pull_policy: never}
  crash: {image: "busybox:1", command: "false", restart: always}
  once: {image: "busybox:1", command: "false"}
  sick:
    image: "busybox:1"
    command: sleep 1d
    healthcheck: {test: "false", interval: 1s, retries: 1}
  migrate: {image: "busybox:1", command: "false"}
  late: {image: "hello:1.0", depends_on: {migrate: {condition: service_completed_successfully}}}
`
)

var (
	// kubernetesWords matches what Compose's users never read. Its last part matches the names of Pods.
	kubernetesWords = regexp.MustCompile(`(?i)imagePullPolicy|ImagePullBackOff|ErrImage|CrashLoopBackOff|` +
		`replica ?set|readiness|\b(web|missing|always|never|crash|once|sick|migrate|late)-[a-z0-9]{5}`)
	readingHint = regexp.MustCompile(`Next: mainstay ((?:describe|logs) .*)`)
)

// A takeover, an update, and services that fail in several ways are all explained in Compose's words.
func TestComposeUsersReadComposeWords(t *testing.T) {
	t.Parallel()
	c := newCluster(t, map[string]string{
		"mainstay.yaml":     aCluster,
		"shop/compose.yaml": siteProject,
		"shop/.env":         "GREETING=hello\nDB_PASSWORD=banana\n",
	})
	c.host.BusyboxImage(t, "busybox:1", "hello:latest")
	c.compose(t, "shop", "up", "--detach")
	c.up(t)
	c.awaitStatus(t, "docker compose -p shop stop")
	c.awaitOutput(t, []string{c.bin, "events", "-A"}, "service web", "WaitingForTakeover")
	c.awaitOutput(t, []string{c.bin, "health"}, "Progressing", "shop.example.com", "shop stop") // once the router runs
	text := c.readAsComposeUser(t, "web")
	if strings.Contains(text, "Down") {
		t.Errorf("the takeover's wait is not shown as planned:\n%s", text)
	}

	c.compose(t, "shop", "stop")
	c.converge(t, c.head(t))
	c.write(t, map[string]string{"shop/.env": "GREETING=goodbye\nDB_PASSWORD=cherry\n"})
	plan, _ := c.try("plan", c.repo) // its exit code says that there are changes
	check(t, findLine(plan, "environment.GREETING", `"hello" → "goodbye"`))
	check(t, findLine(plan, "environment.DB_PASSWORD", "changes (hidden)"))
	c.converge(t, c.commit(t, "update", nil))
	check(t, findLine(c.readAsComposeUser(t, "web"), "service web", "Stopping container web"))

	c.commit(t, "mistakes", map[string]string{
		"bad/compose.yaml":  brokenProject,
		"shop/compose.yaml": strings.Replace(siteProject, "hello:1.0", "hello:3.0", 1),
	})
	for _, reason := range []string{"ImagePullBackOff", "ErrImageNeverPull", "CrashLoopBackOff"} {
		c.awaitOutput(t, []string{c.bin, "get", "pods", "-A"}, reason) // the API keeps Kubernetes' reasons
	}
	c.awaitOutput(t, []string{c.bin, "events", "-A"}, "service sick", "healthcheck failed")
	c.awaitStatus(t, "service bad/migrate failed")
	text = c.readAsComposeUser(t, "web", "missing", "always", "never", "crash", "once", "sick", "migrate", "late")
	check(t, findLine(text, "service bad/always", "pull failed", "pull_policy: missing"))
	check(t, findLine(text, "Next: mainstay describe bad/missing"))
	check(t, findLine(text, "Next: mainstay logs bad/crash"))
}

// readAsComposeUser returns the output of the commands that say what is going on, and of those that they suggest. It
// fails the test if that has one of kubernetesWords.
func (c *cluster) readAsComposeUser(t *testing.T, services ...string) (text string) {
	t.Helper()
	head := c.head(t)
	commands := []string{
		"status", "health", "events -A", "wait --timeout 1s --commit " + head, "describe revision " + head,
	}
	for _, service := range services {
		commands = append(commands, "describe "+service)
	}
	for _, command := range commands {
		out, err := c.try(strings.Fields(command)...)
		if err != nil {
			out = err.Error() // has both outputs
		}
		text += out
	}
	for _, hint := range readingHint.FindAllStringSubmatch(text, -1) {
		eventually(t, "the hint works", func() error { // a container has no log while it restarts
			out, err := c.try(strings.Fields(hint[1])...)
			text += out
			return err
		})
	}
	for line := range strings.Lines(text) {
		if word := kubernetesWords.FindString(line); word != "" {
			t.Errorf("%q in: %s", word, line)
		}
	}
	return text
}
