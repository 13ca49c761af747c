//go:build integration

package e2e

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/display"
)

// databaseClient is like statusServer, but its page fails without the service db. With STATUS=half, it also fails every
// second time.
const databaseClient = `mkdir -p /tmp/www/cgi-bin && cd /tmp/www
cat >cgi-bin/page <<'END'
#!/bin/sh
if [ "$STATUS" = half ]; then
  if rm /tmp/failed 2>/dev/null; then STATUS=200; else STATUS=500; touch /tmp/failed; fi
fi
nc -w 1 db 5432 </dev/null >/dev/null 2>&1 || STATUS=500
printf 'Status: %s Text\r\n\r\n' "$STATUS"
END
chmod +x cgi-bin/page && exec httpd -f -p 8080`

// slowDatabase listens after $DELAY seconds. It crashes if that is no number.
const slowDatabase = `sleep "$DELAY" && exec httpd -f -p 5432 -h /tmp`

// shopWithDatabase runs databaseClient and slowDatabase without probes, under a visitor.
type shopWithDatabase struct {
	*cluster
	address string
}

func startShopWithDatabase(t *testing.T, delay string, url func() string) shopWithDatabase {
	c := newCluster(t, map[string]string{"mainstay.yaml": rollsBack})
	c.host.ScriptImage(t, databaseClient, "web:1")
	c.host.ScriptImage(t, slowDatabase, "db:1")
	c.up(t)
	s := shopWithDatabase{c, c.host.IP.String() + ":18080"}
	c.converge(t, s.push(t, "200", delay))
	eventually(t, "the page works", s.request)
	eventually(t, "the node reports the database's port", func() error {
		return findLine(c.mainstay(t, "get", "pods", "-n", "shop", "-o", "json"), `"message"`, ":5432")
	})
	c.browseURLs(t, s.address, url)
	c.awaitBusyService(t)
	return s
}

func (s shopWithDatabase) push(t *testing.T, status, delay string) (commit string) {
	const project = `services:
  web: {image: web:1, restart: always, init: true, environment: {STATUS: "%s"}, ports: ["18080:8080"]}
  db: {image: db:1, restart: always, init: true, environment: {DELAY: "%s"}}
`
	files := map[string]string{"shop/compose.yaml": fmt.Sprintf(project, status, delay)}
	return s.commit(t, "respond with "+status+", and delay the database by "+delay, files)
}

func (s shopWithDatabase) request() error {
	return requestOnce(clientOf(s.address, false), http.MethodGet, statusPage)
}

// mustOnlyAlert checks that a commit converges, and that health then names it as the cause of errors.
func (s shopWithDatabase) mustOnlyAlert(t *testing.T, commit string) {
	s.converge(t, commit)
	eventually(t, "health reports the errors", func() error {
		out, _ := s.try("health") // its exit code says that something fails
		return findLine(oneLine(out), "responds with status 500 (commit "+display.ShortCommit(commit))
	})
}

func TestP15UnclearErrorsGetTheRightVerdict(t *testing.T) {
	t.Parallel()
	onePage := func() string { return statusPage }
	t.Run("a database starts slowly", func(t *testing.T) {
		t.Parallel()
		s := startShopWithDatabase(t, "0", onePage)
		earlier := s.push(t, "200 OK", "0")
		s.converge(t, earlier)
		s.converge(t, s.push(t, "200 OK", "75")) // longer than errors may last
		eventually(t, "the page works", s.request)
		s.converge(t, earlier)
	})
	t.Run("a rollback waits for its database", func(t *testing.T) {
		t.Parallel()
		s := startShopWithDatabase(t, "20", onePage)
		s.mustFail(t, s.push(t, "200", "never"), "It was rolled back")
		check(t, s.request())
	})
	t.Run("every second request fails", func(t *testing.T) {
		t.Parallel()
		s := startShopWithDatabase(t, "0", onePage)
		s.mustOnlyAlert(t, s.push(t, "half", "0"))
	})
	t.Run("URLs never repeat", func(t *testing.T) {
		t.Parallel()
		count, enough := 0, make(chan struct{})
		s := startShopWithDatabase(t, "0", func() string {
			if count++; count == 20 {
				close(enough)
			}
			return fmt.Sprint(statusPage, "/", count)
		})
		<-enough
		s.mustOnlyAlert(t, s.push(t, "500", "0"))
	})
}
