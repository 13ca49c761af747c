//go:build integration

package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

// builtBlog returns a project in dir whose image has 200 MB. Its last layer has the release's number.
func builtBlog(dir string, release int, more string) map[string]string {
	project := blog("app", 0, more)["blog/compose.yaml"]
	return map[string]string{
		dir + "/compose.yaml": strings.Replace(project, "image: orders:1", "build: .", 1),
		dir + "/release":      fmt.Sprint(release),
		dir + "/Dockerfile": "FROM orders:1\nRUN dd if=/dev/urandom of=/libraries bs=1M count=200\n" +
			"COPY release /\nCMD RELEASE=$(cat /release) exec orders\n",
	}
}

// BenchmarkBuildOneLine measures the time from a change of one line until the new code responds: with
// `docker compose up --build` and by a commit, in turns on one engine. Visitors of Mainstay's site must see no failure.
func BenchmarkBuildOneLine(b *testing.B) {
	const ignored = "theirs"
	c := newCluster(b, map[string]string{"mainstay.yaml": aCluster, ".mainstayignore": ignored})
	c.buildOrdersImage(b)
	c.up(b)
	release := 0
	withCompose := func() time.Duration {
		c.write(b, builtBlog(ignored, release, `ports: ["18080:8080"]`))
		c.commit(b, "theirs", nil)
		start := time.Now()
		c.compose(b, ignored, "up", "--detach", "--build")
		return awaitReleaseAt(b, c.host.IP.String()+":18080", blogURL, release).Sub(start)
	}
	withCommit := func() time.Duration {
		commit := c.prepareCommit(b, "ours", builtBlog("blog", release, ""))
		start := c.moveBranch(b, commit)
		took := awaitReleaseAt(b, c.host.IP.String()+":80", blogURL, release).Sub(start)
		c.converge(b, commit)
		return took
	}
	withCompose()
	withCommit()
	v := startVisitors(b, c.host.IP.String()+":80", visitInterval)
	var theirs, ours []time.Duration
	for b.Loop() {
		release++
		theirs = append(theirs, withCompose())
		ours = append(ours, withCommit())
	}
	v.checkOrders(b)
	b.Logf("Compose: %v; Mainstay: %v", theirs, ours)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(theirs).Seconds(), "compose-s")
	b.ReportMetric(median(ours).Seconds(), "mainstay-s")
	b.ReportMetric(float64(median(ours))/float64(median(theirs)), "of-compose")
}

// awaitReleaseAt returns the time at which an address first serves a release. It polls often, unlike eventually.
func awaitReleaseAt(b testing.TB, address, url string, release int) time.Time {
	v := &visitors{client: clientOf(address, false)}
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if page, _ := v.send(http.MethodGet, url, ""); page == fmt.Sprintln("release", release) {
			return time.Now()
		}
	}
	b.Fatalf("%s does not serve release %d", address, release)
	return time.Time{}
}
