package object

import "strings"

// passedAnnotation of a Revision lists the earlier commits of the same push. It is an annotation, not a field, so that
// servers of every version preserve it.
const passedAnnotation = "mainstay.dev/passed"

// SetPassed records the full hashes of the commits that were pushed together with a new Revision's commit. The cluster
// never activates them.
func (r *Revision) SetPassed(commits []string) {
	if len(commits) == 0 {
		return
	}
	if r.Annotations == nil {
		r.Annotations = map[string]string{}
	}
	r.Annotations[passedAnnotation] = strings.Join(commits, " ")
}

// Passed returns what SetPassed has recorded.
func (r *Revision) Passed() []string { return strings.Fields(r.Annotations[passedAnnotation]) }
