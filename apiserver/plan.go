package apiserver

import (
	"encoding/json"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/manifest/buildcontext"
	"github.com/mainstay-cluster/mainstay/plan"
)

// maxPlanBytes limits the content of uploaded files, in bytes: the 32 MiB that a commit may have, plus room for ignore
// files and for kustomizations, which are sent twice. Base64 adds a third to that on the wire.
const maxPlanBytes = 32<<20 + 512<<10

// PlanRequest contains a tree of manifests as it would be in the repository.
type PlanRequest struct {
	// Path is what the server's --path would be.
	Path string `json:"path,omitempty"`
	// Files maps file names, relative to Path, to their contents.
	Files map[string][]byte `json:"files"`
	// Sources are the files that kustomizations use, relative to the repository's root. Some may be in Files, too.
	Sources map[string][]byte `json:"sources,omitempty"`
	// Executables and Links list those of Sources that are executable, or symbolic links.
	Executables []string `json:"executables,omitempty"`
	Links       []string `json:"links,omitempty"`
	// Contexts describe the files of each ImageBuild, by namespace/name. The files themselves are not sent.
	Contexts map[string]buildcontext.Summary `json:"contexts,omitempty"`
	// Below is the directory of Files within the repository. It differs from Path when another directory is planned.
	Below string `json:"below,omitempty"`
	// Deletes lists the claims, as namespace/name, whose data the commit message asks to delete.
	Deletes []string `json:"deletes,omitempty"`
	// AcceptUpgrade lists the values of the Accept-Upgrade lines of the commit message.
	AcceptUpgrade []string `json:"acceptUpgrade,omitempty"`
	// Transfers lists the Restore-Volume and Rename-Volume lines of the commit message.
	Transfers []string `json:"transfers,omitempty"`
	// Unrelated is the active revision if it shares no history with the planned commit. Otherwise it is "".
	Unrelated string `json:"unrelated,omitempty"`
	// Intent is what the client has found in its clone about the planned commit.
	Intent plan.Intent `json:"intent,omitzero"`
	// ChangedSecrets lists the Secrets that differ from the active commit, by namespace/name, each with the keys whose
	// values differ. The client computes this from its own clone: the server never compares values.
	ChangedSecrets map[string][]string `json:"changedSecrets,omitempty"`
}

// servePlan serves POST /mainstay/v1/plan. It writes nothing.
func (a *API) servePlan(w http.ResponseWriter, r *http.Request) error {
	if r.Method != http.MethodPost {
		return respond.MethodNotAllowed("plan requests must use POST, with the manifests in the body")
	}
	if a.cfg.Plan == nil {
		return apierrors.NewServiceUnavailable("this server does not support plans")
	}
	var req PlanRequest
	body := http.MaxBytesReader(w, r.Body, maxPlanBytes/3*4+maxPlanBytes/8)
	if err := json.NewDecoder(body).Decode(&req); err != nil {
		return request.BadBodyError(err)
	}
	size := 0
	for _, files := range []map[string][]byte{req.Files, req.Sources} {
		for _, content := range files {
			size += len(content)
		}
	}
	if size > maxPlanBytes {
		return apierrors.NewRequestEntityTooLargeError("the total size of the manifests exceeds 32 MiB")
	}
	result, err := a.cfg.Plan(r.Context(), req)
	if err != nil {
		return err
	}
	respond.JSON(w, http.StatusOK, result)
	return nil
}
