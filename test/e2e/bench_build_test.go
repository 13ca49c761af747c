//go:build integration

package e2e

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"
)

// quietTime lets the engine finish its cleanup, so that one round does not slow down the next.
const quietTime = 2 * time.Second

// builtBlog returns a project in dir whose image is based on base:1. Its last layer has all files of dir.
func builtBlog(dir string, release int, more string) map[string]string {
	project := blog("app", 0, more)["blog/compose.yaml"]
	return map[string]string{
		dir + "/compose.yaml": strings.Replace(project, "image: orders:1", "build: .", 1),
		dir + "/release":      fmt.Sprint(release),
		dir + "/Dockerfile":   "FROM base:1\nCOPY . /app\nCMD RELEASE=$(cat /app/release) exec orders\n",
	}
}

// BenchmarkBuildOneLine measures the time from a change of one line until the new code responds: with
// `docker compose up --build` and by a commit, in turns on one engine. Visitors of Mainstay's site must see no failure.
func BenchmarkBuildOneLine(b *testing.B) {
	for _, files := range []int{0, 5000} {
		for _, overlaps := range []bool{false, true} {
			name := fmt.Sprintf("files=%d/overlap=%t", files, overlaps)
			b.Run(name, func(b *testing.B) { benchmarkBuild(b, buildCase{files: files, overlaps: overlaps}) })
		}
	}
	for _, overlaps := range []bool{false, true} {
		name := fmt.Sprintf("busy/overlap=%t", overlaps)
		b.Run(name, func(b *testing.B) { benchmarkBuild(b, buildCase{overlaps: overlaps, isBusy: true}) })
	}
}

// buildCase is a variant of BenchmarkBuildOneLine.
type buildCase struct {
	files    int
	overlaps bool
	isBusy   bool // other containers use all cores during the rounds
}

// busyTime is far longer than the rounds of one variant take.
const busyTime = 30 * time.Minute

// sourceFiles returns n different files of 10 kB.
func sourceFiles(dir string, n int) map[string]string {
	files, random := map[string]string{}, rand.NewChaCha8(sha256.Sum256([]byte(dir)))
	for i := range n {
		content := make([]byte, 5000)
		_, _ = random.Read(content) // it never fails
		files[fmt.Sprintf("%s/src/%d/%d", dir, i%100, i)] = hex.EncodeToString(content)
	}
	return files
}

// quickBlog is like builtBlog, but starts without a delay. Only a service without its database's
// volume overlaps.
func quickBlog(dir string, release int, more string, overlaps bool) map[string]string {
	files := builtBlog(dir, release, more)
	project := strings.Replace(files[dir+"/compose.yaml"], ", START_DELAY: 500ms", "", 1)
	if overlaps {
		project = strings.Replace(project, "volumes: [data:/tmp]", "", 1)
	}
	files[dir+"/compose.yaml"] = project
	return files
}

func benchmarkBuild(b *testing.B, variant buildCase) {
	files, overlaps := variant.files, variant.overlaps
	const ignored = "theirs"
	c := newCluster(b, map[string]string{"mainstay.yaml": aCluster, ".mainstayignore": ignored})
	c.buildOrdersImage(b)
	c.buildImage(b, "base:1", map[string]string{
		"Dockerfile": "FROM orders:1\nRUN dd if=/dev/zero of=/libraries bs=1M count=700\n",
	})
	c.git(b, "config", "gc.auto", "0")
	c.write(b, sourceFiles(ignored, files))
	c.write(b, sourceFiles("blog", files))
	c.up(b)
	release := 0
	withCompose := func() time.Duration {
		c.write(b, quickBlog(ignored, release, `ports: ["18080:8080"]`, overlaps))
		c.commit(b, "theirs", nil)
		time.Sleep(quietTime)
		start := time.Now()
		c.compose(b, ignored, "up", "--detach", "--build")
		return awaitReleaseAt(b, c.host.IP.String()+":18080", blogURL, release).Sub(start)
	}
	withCommit := func() time.Duration {
		commit := c.prepareCommit(b, "ours", quickBlog("blog", release, "", overlaps))
		time.Sleep(quietTime)
		start := c.moveBranch(b, commit)
		took := awaitReleaseAt(b, c.host.IP.String()+":80", blogURL, release).Sub(start)
		c.converge(b, commit)
		return took
	}
	withCompose()
	withCommit()
	if variant.isBusy {
		defer c.host.KeepBusy(b, busyTime)()
	}
	v := startVisitors(b, c.host.IP.String()+":80", visitInterval)
	var theirs, ours, held []time.Duration
	for b.Loop() {
		release++
		theirs = append(theirs, withCompose())
		v.takeLongest()
		ours = append(ours, withCommit())
		held = append(held, v.takeLongest())
	}
	if overlaps {
		v.checkNoFailure(b)
	} else {
		v.checkOrders(b)
	}
	b.Logf("Compose: %v; Mainstay: %v", theirs, ours)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(theirs).Seconds(), "compose-s")
	b.ReportMetric(median(ours).Seconds(), "mainstay-s")
	b.ReportMetric(median(held).Seconds(), "held-s")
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
