package agentproxy

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// ServeBuildLog streams the output of a Build's newest attempt from its builder.
func (h *Handler) ServeBuildLog(w http.ResponseWriter, r *http.Request, key state.Key) error {
	view, err := h.Replica.Consistent(r.Context())
	if err != nil {
		return err
	}
	notFound := apierrors.NewNotFound(object.GroupVersion.WithResource("builds").GroupResource(), key.Name)
	b, ok := state.Get[*object.Build](view, key)
	switch {
	case !ok:
		return notFound
	case b.Spec.Reason == object.BuildAdopted:
		notFound.ErrStatus.Message = fmt.Sprintf("build %q has no output: a node had its image already", key.Name)
		return notFound
	case b.Spec.Node == "":
		notFound.ErrStatus.Message = fmt.Sprintf("build %q has no output: it has not started yet", key.Name)
		return notFound
	}
	if _, err := AgentAddress(view, b.Spec.Node); err != nil {
		return err
	}
	agentURL := url.URL{Scheme: "https", Host: b.Spec.Node, Path: nodeproto.PathBuildLogs + string(b.UID)}
	if request.IsTrue(r.URL.Query().Get("follow")) {
		agentURL.RawQuery = "follow=true"
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	log, err := h.requestLog(ctx, agentURL, 0)
	if err != nil {
		return err
	}
	defer log.Close()
	w.Header().Set("Content-Type", "text/plain")
	return sendLog(w, r, log, cancel)
}
