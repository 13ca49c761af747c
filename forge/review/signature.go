package review

import (
	"context"
	"errors"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/gitsync/verify"
)

// checkSignature records whether the servers trust the pull request's head. It ignores other errors, such as an invalid
// --signers file, because the sync loop reports them.
func (r *Review) checkSignature(ctx context.Context, git gitsync.Config, objects storer.EncodedObjectStorer) {
	r.Verifies = git.Signers != ""
	signer, err := git.CheckSignature(ctx, objects, plumbing.NewHash(r.Head))
	r.Signed = r.Verifies && err == nil && !signer.Merge
	if untrusted, ok := errors.AsType[*verify.UntrustedError](err); ok {
		r.Untrusted = untrusted.Reason()
	}
}

// writeSignature explains why the merge needs a signature. This does not change the verdict, because a trusted key may
// still sign the merge.
func (r *Review) writeSignature(b *commentBuilder) {
	var items []string
	if r.Untrusted != "" {
		items = append(items, "- the cluster rejects the merge unless a trusted key signs it: "+
			messageSpan(r.Untrusted))
	}
	if r.Verifies && (len(r.Trailers) > 0 || r.Report.Held != nil) {
		items = append(items, "- a trailer counts only if a trusted key signs the commit that has it")
	}
	b.list("⚠️ Signature needed", items)
}
