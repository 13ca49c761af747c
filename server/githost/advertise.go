package githost

import (
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/pktline"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"

	"github.com/mainstay-cluster/mainstay/gitsync/origin"
)

// The capabilities that each service advertises in Git's protocol.
const (
	uploadCapabilities = "multi_ack_detailed multi_ack side-band side-band-64k ofs-delta shallow no-progress " +
		"deepen-since deepen-not deepen-relative allow-tip-sha1-in-want allow-reachable-sha1-in-want " +
		"object-format=sha1 agent=mainstay"
	receiveCapabilities = "report-status delete-refs side-band-64k atomic ofs-delta no-thin push-options " +
		"object-format=sha1 agent=mainstay"
)

// advertiseRefs lists the references.
func (h *Host) advertiseRefs(w http.ResponseWriter, r *http.Request, service string) error {
	repo, err := h.openRepository(r.Context())
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return err
	}
	w.Header().Set("Content-Type", "application/x-"+service+"-advertisement")
	var refs []string
	capabilities := receiveCapabilities
	if service == uploadPack {
		capabilities = uploadCapabilities
		if repo.Head != "" {
			capabilities += " symref=HEAD:" + repo.Head.String()
		}
		if hash, ok := repo.References[repo.Head]; ok {
			refs = append(refs, fmt.Sprintf("%s HEAD", hash))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(repo.References)) {
		hash := repo.References[name]
		refs = append(refs, fmt.Sprintf("%s %s", hash, name))
		if service == uploadPack && name.IsTag() {
			if target := peel(repo, hash); target != hash { // Git fetches a tag automatically once it has the target
				refs = append(refs, fmt.Sprintf("%s %s^{}", target, name))
			}
		}
	}
	if len(refs) == 0 {
		refs = []string{plumbing.ZeroHash.String() + " capabilities^{}"}
	}
	refs[0] += "\x00" + capabilities

	lines := []string{"# service=" + service + "\n", pktline.FlushString}
	for _, ref := range refs {
		lines = append(lines, ref+"\n")
	}
	return pktline.NewEncoder(w).EncodeString(append(lines, pktline.FlushString)...)
}

// peel returns the object that an annotated tag finally points to. It returns any other object unchanged.
func peel(repo *origin.Repository, hash plumbing.Hash) plumbing.Hash {
	if tag, err := gitobject.GetTag(repo, hash); err == nil {
		return peel(repo, tag.Target)
	}
	return hash
}
