package node

import (
	"archive/tar"
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/node/build"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/logarchive"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

var builtImage = object.BuiltImage("shop", strings.Repeat("a", object.BuildHashLength))

const buildSecret = "c4n4ry-t0ken"

// buildCluster is a cluster whose agent builds, with the leader's side of builds, and a second node.
type buildCluster struct {
	*cluster
	peerEngine    *runtimetest.Fake
	buildEviction eviction.Settings // used at the next start of the agent

	mu         sync.Mutex
	dockerfile string
	isDown     bool // no leader responds
	isDenied   bool // the node may not copy the image
	sources    nodeproto.ImageSources
	reports    []nodeproto.BuildReport
	// copiesAtResult has the node's built images as the server knew them when the last report arrived.
	copiesAtResult map[string]string
}

func withBuilds(c *cluster) *buildCluster {
	b := &buildCluster{cluster: c, peerEngine: runtimetest.NewFake(), buildEviction: c.eviction}
	log := slog.New(slog.DiscardHandler)
	peer := build.New(build.Config{Node: "n2", Servers: b, Runtime: b.peerEngine, Log: log})
	c.newBuilds = func() *build.Runner {
		return build.New(build.Config{
			Node:     "n1",
			Servers:  b,
			Runtime:  c.engine,
			DialPeer: func(context.Context, string, string) (net.Conn, error) { return connectTo(peer), nil },
			Logs:     logarchive.OpenBuilds(c.dir, log),
			Eviction: b.buildEviction,
			Log:      log,
		})
	}
	c.restart()
	return b
}

// connectTo returns a connection on which a handler serves one request of node n1.
func connectTo(handler http.Handler) net.Conn {
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		r, err := http.ReadRequest(bufio.NewReader(far))
		if err != nil {
			return
		}
		leaf := &x509.Certificate{Subject: pkix.Name{CommonName: "n1", Organization: []string{pki.GroupNodes}}}
		r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{leaf}}}
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		_ = w.Result().Write(far)
	}()
	return near
}

func (b *buildCluster) set(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
}

func (b *buildCluster) setWork(work nodeproto.BuildWork) {
	b.server.change(func() { b.server.builds = work })
	b.settle()
}

// assign lists a new attempt in the node's poll.
func (b *buildCluster) assign(dockerfile string) {
	b.set(func() { b.dockerfile, b.reports = dockerfile, nil })
	attempt := b.builds.Work().Run.Attempt + 1
	ref := nodeproto.BuildRef{Namespace: "shop", Name: "app", UID: "uid", Attempt: attempt}
	b.setWork(nodeproto.BuildWork{Run: ref})
}

// buildOnPeer makes the second node a source of the image, and returns its digest.
func (b *buildCluster) buildOnPeer() string {
	digest, err := b.peerEngine.Build(b.t.Context(), runtime.BuildConfig{
		Image:      builtImage,
		Dockerfile: "Dockerfile",
		Context: func(ctx context.Context, since string, w io.Writer) error {
			return b.BuildContext(ctx, nodeproto.BuildRequest{}, since, w)
		},
	})
	if err != nil {
		b.t.Fatal(err)
	}
	peers := []nodeproto.ImagePeer{{Node: "n2", Address: "n2:7444"}}
	b.set(func() { b.sources = nodeproto.ImageSources{Digest: digest, Peers: peers} })
	return digest
}

func (b *buildCluster) lastReport() (last nodeproto.BuildReport) {
	b.set(func() {
		if len(b.reports) > 0 {
			last = b.reports[len(b.reports)-1]
		}
	})
	return last
}

// copies returns the digests of the built images in the node's status.
func (b *buildCluster) copies() map[string]string {
	return maps.Collect(object.BuiltImagesOf(b.node()))
}

func (b *buildCluster) reach() (err error) {
	b.set(func() {
		if b.isDown {
			err = errors.New("connection refused")
		}
	})
	return err
}

func (b *buildCluster) Build(context.Context, nodeproto.BuildRequest) (nodeproto.BuildResponse, error) {
	spec := object.BuildSpec{Image: builtImage}
	spec.Inputs.Resolved.Context = object.BuildContext{ArchiveDockerfile: "Dockerfile", Narrowed: true}
	return nodeproto.BuildResponse{Spec: spec, Secrets: map[string][]byte{"token": []byte(buildSecret)}}, b.reach()
}

func (b *buildCluster) BuildContext(_ context.Context, _ nodeproto.BuildRequest, _ string, w io.Writer) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := tar.NewWriter(w)
	headerErr := out.WriteHeader(&tar.Header{Name: "Dockerfile", Size: int64(len(b.dockerfile))})
	_, err := io.WriteString(out, b.dockerfile)
	return errors.Join(headerErr, err, out.Close())
}

func (b *buildCluster) ReportBuild(_ context.Context, r nodeproto.BuildReport) error {
	if err := b.reach(); err != nil {
		return err
	}
	copies := b.copies()
	b.set(func() { b.reports, b.copiesAtResult = append(b.reports, r), copies })
	return nil
}

func (b *buildCluster) ImageSources(context.Context, nodeproto.ImageRequest) (s nodeproto.ImageSources, _ error) {
	b.set(func() { s = b.sources })
	return s, b.reach()
}

func (b *buildCluster) ImageAccess(_ context.Context, r nodeproto.ImageRequest) (err error) {
	b.set(func() {
		if b.isDenied || r.Peer != "n1" {
			err = apierrors.NewForbidden(nodeproto.NodesResource, r.Peer, errors.New("not needed"))
		}
	})
	return err
}
