//go:build integration

package e2e

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
)

const djangoTasks = `services:
  digest:
    <<: *django
    restart: "no"
    depends_on: []
    command: python3 manage.py digest
    x-mainstay: {schedule: "0 3 * * *"}
  manage:
    <<: *django
    profiles: [tools]
    entrypoint: [/entrypoint, python3, manage.py]
`

var (
	kubernetesWord = regexp.MustCompile(`(?i)\b(pods?|claims?|workloads?|millicores?|IngressRoutes?|CronJobs?)\b|` +
		`mainstay\.invalid`)
	printedCommit = regexp.MustCompile(`(git (add|commit) .*) && git push`)
)

// say runs a command in the repository, and expects an answer in Compose's words that has a line with all the parts.
func (m *team) say(t *testing.T, args string, parts ...string) string {
	t.Helper()
	out := m.shell(t, "export MAINSTAY_DATA_DIR="+m.data+"; mainstay "+args+" 2>&1; test $? -le 1")
	t.Logf("mainstay %s\n%s", args, out)
	if word := kubernetesWord.FindString(out); word != "" {
		t.Errorf("mainstay %s says %q", args, word)
	}
	if err := findLine(out, parts...); err != nil {
		t.Errorf("mainstay %s: %v", args, err)
	}
	return out
}

// follow makes the commit that a command has printed, and returns what `wait` says about it.
func (m *team) follow(t *testing.T, advice string) string {
	t.Helper()
	match := printedCommit.FindStringSubmatch(advice)
	if match == nil {
		t.Fatalf("want a commit in:\n%s", advice)
	}
	m.shell(t, "git config user.name Ada && git config user.email ada@example.com && "+match[1])
	return m.say(t, "wait", "converged")
}

func TestAppsDjangoInProductionAndStaging(t *testing.T) {
	m := newTeam(t, "django")
	m.edit(t, djangoCompose, `ports: ["80:80"]`, `x-mainstay: {host: "${SITE_HOST:-}", port: 80}`)
	m.open(t, "notes/")

	const staging = "\n    - {name: staging, files: [" + djangoCompose + "], envFile: staging.sops.env}"
	m.edit(t, "mainstay.yaml", productionEnvFile, productionEnvFile+staging)
	m.edit(t, djangoCompose, "services:\n", djangoTasks)
	m.say(t, "init", "of staging have no value yet")
	m.setVariables(t, "staging.sops.env", "blog.test", "staging.test", "pg-example", "pg-staging")
	m.say(t, "plan", "service staging/digest")
	m.deploy(t, "staging, and a nightly task")
	m.say(t, "ps", "staging", "nginx", "running", m.head(t)[:7], "staging.test")
	m.say(t, "get volumes", "staging", "pgdata", "db")
	m.say(t, "top", "repo", "db", "%")
	m.say(t, "logs --tail 1 repo/web db", "db: ")

	m.runOneOffCommands(t)
	m.restoreStaging(t)

	m.edit(t, djangoViews, `"v1"`, `"v2"`)
	m.say(t, "plan", "staging/digest")
	m.deploy(t, "code")
	m.say(t, "ps repo/web", m.head(t)[:7])
	m.follow(t, m.say(t, "revert", djangoViews))
	m.awaitText(t, "", "v1")
	m.wantNoFailedRequest(t, "revert")
	m.say(t, "status", "digest")
	m.shell(t, "git check-ignore .env && grep -q example-first-key .env")
	m.visitors.stop()
	m.developOnLaptop(t)
}

// developOnLaptop runs the worktree with Compose on another host.
func (m *team) developOnLaptop(t *testing.T) {
	laptop := newCluster(t, nil)
	laptop.repo = m.repo
	laptop.loadFrameworks(t)
	laptop.compose(t, ".", "-f", djangoCompose, "config", "--quiet")
	laptop.compose(t, ".", "up", "--detach", "--build")
	eventually(t, "the development server responds", func() error {
		return requestOnce(clientOf(laptop.host.IP.String()+":8000", false), http.MethodGet, "http://localhost/")
	})
}

func (m *team) runOneOffCommands(t *testing.T) {
	m.say(t, "exec --fresh staging/web printenv DATABASE_URL", "pg-staging")
	m.say(t, `exec --fresh --entrypoint sh staging/web -c 'echo "[$DATABASE_URL]"'`, "[]")
	m.say(t, "exec --fresh staging/migrate", "No migrations to apply")
	m.say(t, "exec --fresh staging/manage digest", "digest v1 0")
	m.follow(t, m.say(t, "run staging/digest", "mainstay.yaml"))
	eventually(t, "the task has run", func() error {
		return findLine(m.mainstay(t, "ps", "staging/digest"), "last exited (0)")
	})
	m.say(t, "logs staging/digest", "digest v1 0")
	if left := m.mustDocker(t, "ps", "--all", "--format", "{{.Names}}"); strings.Contains(left, "manage") {
		t.Errorf("a one-off container is left:\n%s", left)
	}
}

func (m *team) restoreStaging(t *testing.T) {
	const count = "exec staging/db psql -h 127.0.0.1 -U notes -Atc \"select 'tables ' || count(*) from pg_tables " +
		"where tablename = 'later'\""
	m.say(t, "backup now staging/pgdata", "current")
	m.say(t, "exec staging/db psql -h 127.0.0.1 -U notes -c 'create table later ()'", "CREATE TABLE")
	restored := m.follow(t, m.say(t, "backup restore staging/pgdata", "Restarts", "db"))
	m.say(t, count, "tables 0")
	m.say(t, "history", "restored staging/pgdata from backup")
	m.follow(t, restored)
	m.say(t, count, "tables 1")
	m.wantNoFailedRequest(t, "a restore of staging")
}
