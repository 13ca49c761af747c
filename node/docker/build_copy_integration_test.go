//go:build integration

package docker

import (
	"archive/tar"
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mainstay-cluster/mainstay/node/docker/build"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/docker/helper"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// sourceOn returns an image on a runtime. Its Open adds what it sends to *sent.
func sourceOn(t *testing.T, r *Runtime, name, digest string, sent *int) runtime.ImageSource {
	t.Helper()
	layers, err := r.ImageLayers(t.Context(), name)
	check(t, err)
	open := func(ctx context.Context, skip int) (io.ReadCloser, error) {
		var archive bytes.Buffer
		err := r.ExportImage(ctx, name, skip, &archive)
		*sent += archive.Len()
		return io.NopCloser(&archive), err
	}
	return runtime.ImageSource{Name: name, Digest: digest, Layers: layers, Open: open}
}

// TestBuiltImagesAreCopiedBetweenStores passes images along a chain of engines, so each copy must itself be whole.
func TestBuiltImagesAreCopiedBetweenStores(t *testing.T) {
	network := testhost.NewNetwork(t)
	var chain []*Runtime
	add := func(flags ...string) *testhost.Host {
		h := network.BareHost(t)
		h.StartEngine(t, flags...)
		chain = append(chain, open(t, h.DockerHost(), t.TempDir()))
		return h
	}
	add().BusyboxImage(t, busybox)
	add("--storage-driver", "overlay2")
	add()
	t.Setenv("MAINSTAY_TEST_ENGINE", "installed")
	add()
	_, err := chain[2].Info(t.Context()) // this one reads containerd's directory, and the first asks its engine
	check(t, err)
	const dockerfile = from + "\nRUN head -c 1000000 /dev/urandom >/large\nWORKDIR /tmp\nCOPY file /\nWORKDIR /bin"
	copyAlong := func(version string, order ...int) {
		b := newBuild(version, dockerfile, map[string]string{"file": version})
		digest := b.mustRun(t, chain[0])
		sender := 0
		for _, receiver := range order {
			sent := 0
			check(t, chain[receiver].ImportImage(t.Context(), sourceOn(t, chain[sender], b.Image, digest, &sent)))
			if got := fileIn(t, chain[receiver], b.Image, "/file"); got != version {
				t.Errorf("engine %d has %q, want %q", receiver, got, version)
			}
			t.Logf("%s from engine %d to %d: %d bytes", version, sender, receiver, sent)
			if isFirst := version == "first"; isFirst != (sent > 100_000) {
				t.Error("that is not the size of the missing layers")
			}
			sender = receiver
		}
		check(t, chain[0].RemoveBuiltImage(t.Context(), newBuild("first", "", nil).Image))
	}
	copyAlong("first", 1, 3, 2)
	copyAlong("second", 2, 3, 1) // engine 2 has the lower layers uncompressed, and engine 0 compressed
	second := newBuild("second", "", nil).Image
	check(t, chain[2].RemoveBuiltImage(t.Context(), newBuild("first", "", nil).Image))
	check(t, chain[2].ExportImage(t.Context(), second, 0, io.Discard))

	third := newBuild("third", dockerfile, map[string]string{"file": "third"})
	digest := third.mustRun(t, chain[0])
	for _, r := range chain[1:] {
		wrongDigest := sourceOn(t, chain[0], third.Image, "sha256:"+strings.Repeat("0", 64), new(0))
		damaged := sourceOn(t, chain[0], third.Image, digest, new(0))
		damaged.Open = func(ctx context.Context, skip int) (io.ReadCloser, error) {
			whole, err := wrongDigest.Open(ctx, skip)
			return damageLayers(t, whole), err
		}
		for _, source := range []runtime.ImageSource{wrongDigest, damaged} {
			err := r.ImportImage(t.Context(), source)
			images, _ := r.ListImages(t.Context(), "*/*")
			for _, image := range images {
				if tags := strings.Join(image.RepoTags, " "); strings.Contains(tags, third.Image) ||
					strings.Contains(tags, engine.IncomingRepository) {
					t.Errorf("a bad copy (%v) has left %s", err, tags)
				}
			}
			if err == nil {
				t.Error("a bad copy was accepted")
			}
		}
	}
}

func TestCopyDoesNotExportTheBaseImage(t *testing.T) {
	network := testhost.NewNetwork(t)
	var exports atomic.Int32
	add := func() *Runtime {
		h := network.Host(t)
		h.BusyboxImage(t, busybox)
		r := open(t, countingExports(t, h, &exports), t.TempDir())
		_, err := r.Info(t.Context()) // finds containerd's directory
		check(t, err)
		return r
	}
	sender, receiver := add(), add()
	b := newBuild("small", from+"\nCOPY file /", map[string]string{"file": "changed"})
	digest := b.mustRun(t, sender)
	sent := 0
	check(t, receiver.ImportImage(t.Context(), sourceOn(t, sender, b.Image, digest, &sent)))
	if got := fileIn(t, receiver, b.Image, "/file"); got != "changed" || sent > 100_000 {
		t.Errorf("the copy has %q, after %d bytes", got, sent)
	}
	check(t, receiver.ExportImage(t.Context(), b.Image, 0, io.Discard))
	if got := exports.Load(); sender.engine.CurrentSettings().HasContainerdStore && got > 0 {
		t.Errorf("the engines have exported %d images", got)
	}
}

// countingExports returns the address of a proxy for a host's engine.
func countingExports(t *testing.T, h *testhost.Host, exports *atomic.Int32) string {
	listener, err := net.Listen("unix", filepath.Join(h.Dir, "proxy.sock"))
	check(t, err)
	dial := func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", h.Socket()) }
	server := &http.Server{Handler: &httputil.ReverseProxy{
		Transport: &http.Transport{DialContext: dial},
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: "engine"})
			if strings.HasSuffix(r.In.URL.Path, "/images/get") {
				exports.Add(1)
			}
		},
	}}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return "unix://" + listener.Addr().String()
}

// damageLayers replaces each layer with an empty one.
func damageLayers(t *testing.T, archive io.Reader) io.ReadCloser {
	t.Helper()
	var files []helper.TarFile
	in := tar.NewReader(archive)
	for header, err := in.Next(); err == nil; header, err = in.Next() {
		content, err := io.ReadAll(in)
		check(t, err)
		if header.Name != build.ConfigEntry {
			content = make([]byte, 1024)
		}
		files = append(files, helper.TarFile{Name: header.Name, Content: content})
	}
	damaged, err := helper.TarArchive(files)
	check(t, err)
	return io.NopCloser(bytes.NewReader(damaged))
}
