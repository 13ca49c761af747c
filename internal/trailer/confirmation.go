package trailer

import (
	"fmt"
	"regexp"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

// ConfirmationsRecord holds the Confirmations of the pull requests that were planned against a Revision's commit.
var ConfirmationsRecord = &record.Annotation[[]Confirmation]{Key: "mainstay.dev/confirmations"}

// Confirmation carries the trailers that confirm a pull request over to its merge, whose message the Git host writes.
// It never has a trailer that acts on volumes.
type Confirmation struct {
	Pull     int      `json:"pull"`
	Trailers []string `json:"trailers"`
	Tree     string   `json:"tree"`             // the hash of the merged files that were planned
	Active   string   `json:"active"`           // the revision that the plan compared them with
	Signed   bool     `json:"signed,omitempty"` // a trusted key has signed the commit with the trailers
	// NeedsNumber means that the files alone do not identify the merge, so its message must name the pull request.
	NeedsNumber bool `json:"needsNumber,omitempty"`
}

// Confirmations returns what SetConfirmations has recorded. base may be nil.
func Confirmations(base *object.Revision) []Confirmation {
	if base == nil {
		return nil
	}
	return ConfirmationsRecord.OrZero(base)
}

// SetConfirmations records the confirmations of the pull requests that were planned against a Revision's commit.
func SetConfirmations(base *object.Revision, all []Confirmation) {
	if len(all) == 0 {
		ConfirmationsRecord.Delete(base)
		return
	}
	ConfirmationsRecord.Set(base, all)
}

// NewHead is a commit that the branch moves to.
type NewHead struct{ Hash, Tree, Message string }

// ConfirmationOf returns the confirmation of the pull request that a commit merges, if there is one. previous is the
// Revision of the branch's last head, or nil, and active names the active revision. The files and the active revision
// must be those of the plan, so a confirmation covers only the deletions that reviewers saw.
func ConfirmationOf(head NewHead, previous *object.Revision, active string) (Confirmation, bool) {
	for _, c := range Confirmations(previous) {
		isPlanned := c.Tree == head.Tree && c.Active == active && head.Hash != previous.Spec.Commit
		if isPlanned && (!c.NeedsNumber || namesPull(head.Message, c.Pull)) {
			return c, true
		}
	}
	return Confirmation{}, false
}

// namesPull reports whether a message has the number of a pull request, as Git hosts write it: #7, !7 or PR 7.
func namesPull(message string, pull int) bool {
	return regexp.MustCompile(fmt.Sprintf(`(#|!|\bPR )%d\b`, pull)).MatchString(message)
}

// AddTo returns a commit message with the trailers at its end. They lose their scope, because this cluster has
// recorded them.
func (c Confirmation) AddTo(message string) string {
	message += "\n"
	for _, scoped := range c.Trailers {
		line, _ := CutScope(scoped)
		message += "\n" + line
	}
	return message
}
