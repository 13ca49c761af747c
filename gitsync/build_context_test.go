package gitsync_test

import (
	"archive/tar"
	"bytes"
	"io"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const imageBuild = `{apiVersion: mainstay.dev/v1alpha1, kind: ImageBuild, metadata: {name: web},
  spec: {image: web, context: app}}`

// commitSource commits an ImageBuild whose context has one file.
func (r repo) commitSource(text string) string {
	r.write("web.yaml", imageBuild)
	r.write("app/Dockerfile", "FROM scratch\nCOPY main.txt /\n")
	r.write("app/main.txt", text)
	return r.commit("change the source")
}

func followBuilds(t *testing.T, config gitsync.Config) *cluster {
	settings := &object.Cluster{Status: object.ClusterStatus{Level: object.Level}}
	settings.Name = gitsync.DerivedClusterID(config)
	return follow(t, statetest.New(t, settings), config)
}

// buildOf waits for a commit, and returns a Build for its ImageBuild.
func (c *cluster) buildOf(commit string) *object.Build {
	declared, _ := state.Get[*object.ImageBuild](c.awaitActive(commit), state.Key{Namespace: "default", Name: "web"})
	return &object.Build{Spec: object.BuildSpec{Commit: commit, Inputs: declared.Spec}}
}

func sourceIn(t *testing.T, config gitsync.Config, view state.Reader, b *object.Build) string {
	t.Helper()
	var archive bytes.Buffer
	must(t, gitsync.WriteBuildContext(t.Context(), config, view, &archive, "", b))
	for files := tar.NewReader(&archive); ; {
		header, err := files.Next()
		must(t, err)
		if strings.HasSuffix(header.Name, "main.txt") {
			text, err := io.ReadAll(files)
			must(t, err)
			return string(text)
		}
	}
}

func TestBuildContextOfRemoteRepository(t *testing.T) {
	t.Parallel()
	bare, work := newBareAndClone(t)
	first := work.commitSource("first")
	work.push("main")
	config := remoteConfig(t, serveHTTP(t, bare).url(bare, ""))
	config.CacheKey = newCacheKey(t)
	c := followBuilds(t, config)
	earlier := c.buildOf(first)
	second := work.commitSource("second")
	work.push("main")
	newest := c.buildOf(second)

	withoutCopy := config // as on a server that has never had the commit to which the cluster is rolled back
	withoutCopy.CacheDir = t.TempDir() + "/git"
	if got := sourceIn(t, withoutCopy, c.store.View(), earlier); got != "first" {
		t.Errorf("the earlier commit has %q", got)
	}
	if left, _ := os.ReadDir(withoutCopy.CacheDir + "-builds"); len(left) > 0 {
		t.Errorf("a copy of the repository is left: %v", left)
	}
	must(t, os.RemoveAll(bare.dir))
	if got := sourceIn(t, config, c.store.View(), newest); got != "second" {
		t.Errorf("without the host, the newest commit has %q", got)
	}
}

// It does not run in parallel, because it measures the whole process. The second version is a delta of the first.
func TestBuildContextIsStreamed(t *testing.T) {
	const size = 32 << 20
	text := strings.Repeat("line\n", size/5)
	for _, location := range []string{"local", "remote"} {
		t.Run(location, func(t *testing.T) {
			bare, work := newBareAndClone(t)
			work.commitSource("small")
			work.push("main")
			config := gitsync.Config{Repo: bare.dir}
			if location == "remote" {
				config = remoteConfig(t, serveHTTP(t, bare).url(bare, ""))
			}
			c := followBuilds(t, config)
			for _, version := range []string{text, text[len("line"):]} {
				commit := work.commitSource(version)
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				work.push("main")
				bare.git("repack", "-a", "-d", "-f", "-q")
				b := c.buildOf(commit)
				must(t, gitsync.WriteBuildContext(t.Context(), config, c.store.View(), io.Discard, "", b))
				runtime.ReadMemStats(&after)
				if allocated := after.TotalAlloc - before.TotalAlloc; allocated > size*3/4 {
					t.Errorf("a file of %d bytes took %d", len(version), allocated)
				}
				if sourceIn(t, config, c.store.View(), b) != version {
					t.Error("the file has other content")
				}
			}
		})
	}
}
