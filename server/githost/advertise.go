package githost

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/pktline"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"

	"github.com/mainstay-cluster/mainstay/gitsync/origin"
)

// The capabilities that each service advertises in Git's protocol.
const (
	canUpload = "multi_ack_detailed multi_ack side-band side-band-64k ofs-delta shallow no-progress " +
		"object-format=sha1 agent=mainstay"
	canReceive = "report-status delete-refs side-band-64k atomic ofs-delta no-thin push-options " +
		"object-format=sha1 agent=mainstay"
)

// advertise lists the references.
func (h *Host) advertise(w http.ResponseWriter, r *http.Request, service string) error {
	repo, err := h.open(r.Context())
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return err
	}
	w.Header().Set("Content-Type", "application/x-"+service+"-advertisement")
	out := pktline.NewEncoder(w)
	if err := out.Encodef("# service=%s\n", service); err != nil {
		return err
	}
	if err := out.Flush(); err != nil {
		return err
	}
	refs, can := names(repo), canReceive
	if service == uploadPack {
		refs, can = append(head(repo), withTargets(repo, refs)...), canUpload
		if repo.Head != "" {
			can += " symref=HEAD:" + repo.Head.String()
		}
	}
	if len(refs) == 0 {
		refs = []reference{{name: "capabilities^{}"}}
	}
	for i, ref := range refs {
		line := fmt.Sprintf("%s %s", ref.hash, ref.name)
		if i == 0 {
			line += "\x00" + can
		}
		if err := out.EncodeString(line + "\n"); err != nil {
			return err
		}
	}
	return out.Flush()
}

type reference struct {
	name string
	hash plumbing.Hash
}

func names(repo *origin.Repository) (refs []reference) {
	for _, name := range slices.Sorted(maps.Keys(repo.References)) {
		refs = append(refs, reference{name.String(), repo.References[name]})
	}
	return refs
}

// head returns HEAD, if its branch exists.
func head(repo *origin.Repository) []reference {
	if hash, ok := repo.References[repo.Head]; ok {
		return []reference{{plumbing.HEAD.String(), hash}}
	}
	return nil
}

// withTargets adds the peeled target of each annotated tag. Git fetches a tag automatically once it has the target.
func withTargets(repo *origin.Repository, refs []reference) (all []reference) {
	for _, ref := range refs {
		all = append(all, ref)
		if !strings.HasPrefix(ref.name, "refs/tags/") {
			continue
		}
		target := ref.hash
		for tag, err := gitobject.GetTag(repo, target); err == nil; tag, err = gitobject.GetTag(repo, target) {
			target = tag.Target
		}
		if target != ref.hash {
			all = append(all, reference{ref.name + "^{}", target})
		}
	}
	return all
}
