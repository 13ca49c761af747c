package build

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/node/logarchive"
)

// PathImages is the path prefix on an agent from which another agent copies a built image, with GET.
const PathImages = "/mainstay/v1/images/"

// The resources below PathImages. Each takes the query parameter image.
const (
	layersResource  = "layers"  // the result of the runtime's ImageLayers, as JSON
	archiveResource = "archive" // what the runtime's ExportImage writes; it takes the parameter skip
)

const (
	// maxConcurrentExports keeps a rollout to many nodes from taking all of the builder's disk and network. Nodes that
	// have a copy become sources too.
	maxConcurrentExports = 4
	// writeTimeout frees the slot of a peer that has stopped reading.
	writeTimeout = 2 * time.Minute
)

// ServeHTTP serves a built image, and only to a node that the leader says needs it.
func (r *Runner) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	peer, name := pki.PeerNode(req.TLS), req.URL.Query().Get("image")
	if peer == "" {
		http.Error(w, "access is restricted to "+pki.GroupNodes, http.StatusForbidden)
		return
	}
	if _, _, isBuilt := object.ParseBuiltImage(name); !isBuilt {
		http.Error(w, fmt.Sprintf("%q is not the name of a built image", name), http.StatusBadRequest)
		return
	}
	err := r.cfg.Servers.ImageAccess(req.Context(), nodeproto.ImageRequest{Node: r.cfg.Node, Image: name, Peer: peer})
	switch resource := strings.TrimPrefix(req.URL.Path, PathImages); {
	case apierrors.IsForbidden(err):
		http.Error(w, fmt.Sprintf("node %s does not need the image %s", peer, name), http.StatusForbidden)
	case err != nil:
		http.Error(w, "ask the leader for permission: "+err.Error(), http.StatusServiceUnavailable)
	case resource == layersResource:
		r.serveLayers(w, req, name)
	case resource == archiveResource:
		r.serveArchive(w, req, name)
	default:
		http.NotFound(w, req)
	}
}

func (r *Runner) serveLayers(w http.ResponseWriter, req *http.Request, name string) {
	layers, err := r.cfg.Runtime.ImageLayers(req.Context(), name)
	if err != nil {
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(layers) // it fails only if the peer has gone
}

func (r *Runner) serveArchive(w http.ResponseWriter, req *http.Request, name string) {
	skip, err := strconv.Atoi(req.URL.Query().Get("skip"))
	if err != nil {
		http.Error(w, "query parameter skip: "+err.Error(), http.StatusBadRequest)
		return
	}
	select {
	case r.exportSlots <- struct{}{}:
		defer func() { <-r.exportSlots }()
	case <-req.Context().Done():
		return
	}
	w.Header().Set("Content-Type", "application/x-tar")
	out := &streamWriter{to: w}
	switch err := r.cfg.Runtime.ExportImage(req.Context(), name, skip, out); {
	case err == nil || req.Context().Err() != nil:
	case out.hasWritten: // the peer notices that something is missing, but not why
		r.cfg.Log.Warn("cannot send a built image", "image", name, "to", pki.PeerNode(req.TLS), "err", err)
	default:
		http.Error(w, err.Error(), http.StatusConflict)
	}
}

// streamWriter sends each write immediately, and gives up on a client that does not read.
type streamWriter struct {
	to         http.ResponseWriter
	hasWritten bool
}

func (s *streamWriter) Write(p []byte) (int, error) {
	s.hasWritten = true
	control := http.NewResponseController(s.to)
	_ = control.SetWriteDeadline(time.Now().Add(writeTimeout)) // not every transport has deadlines, or can flush
	n, err := s.to.Write(p)
	_ = control.Flush()
	_ = control.SetWriteDeadline(time.Time{})
	return n, err
}

// ServeLog serves the output of a build at nodeproto.PathBuildLogs. The caller must authenticate requests.
func (r *Runner) ServeLog(w http.ResponseWriter, req *http.Request) {
	uid := types.UID(strings.TrimPrefix(req.URL.Path, nodeproto.PathBuildLogs))
	read := r.cfg.Logs.Read
	if req.URL.Query().Get("follow") == "true" {
		read = func(uid types.UID) (io.ReadCloser, error) { return r.cfg.Logs.Follow(req.Context(), uid) }
	}
	log, err := read(uid)
	if errors.Is(err, logarchive.ErrNotKept) {
		http.Error(w, fmt.Sprintf("node %s does not have the output of this build", r.cfg.Node), http.StatusNotFound)
		return
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	defer log.Close()
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	out := &streamWriter{to: w}
	_, _ = out.Write(nil) // the client gets the header now, and an error only means that it has gone
	_, _ = io.Copy(out, log)
}
