package api

import (
	"encoding/json"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// maxPlan limits an upload of manifests, in bytes. Base64 adds a third to that on the wire.
const maxPlan = 32 << 20

// PlanRequest contains a tree of manifests as it would be in the repository.
type PlanRequest struct {
	// Path is what the server's --path would be.
	Path string `json:"path,omitempty"`
	// Files are contents by name, relative to Path.
	Files map[string][]byte `json:"files"`
	// Sources are the files that kustomizations use, relative to the repository's root. Some may be in Files, too.
	Sources map[string][]byte `json:"sources,omitempty"`
	// Below is the directory of Files within the repository. It differs from Path when another directory is planned.
	Below string `json:"below,omitempty"`
	// Deletes lists the claims, as namespace/name, whose data the commit message asks to delete.
	Deletes []string `json:"deletes,omitempty"`
	// Unrelated is the revision in force if it shares no history with the planned commit. Otherwise it is "".
	Unrelated string `json:"unrelated,omitempty"`
}

// plan serves POST /mainstay/v1/plan. It writes nothing.
func (a *API) plan(w http.ResponseWriter, r *http.Request) error {
	if r.Method != http.MethodPost {
		return methodNotAllowed("a plan is made of the manifests in the body of a POST")
	}
	if a.Plan == nil {
		return apierrors.NewServiceUnavailable("this server makes no plans")
	}
	var req PlanRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxPlan/3*4+maxPlan/8)).Decode(&req); err != nil {
		return badBody(err)
	}
	size := 0
	for _, files := range []map[string][]byte{req.Files, req.Sources} {
		for name, content := range files {
			size += len(name) + len(content)
		}
	}
	if size > maxPlan {
		return apierrors.NewRequestEntityTooLargeError("the manifests together exceed 32 MiB")
	}
	result, err := a.Plan(r.Context(), req)
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, result)
	return nil
}
