package review

import (
	"encoding/base64"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
)

// Secrets also hold ports and names, such as 5432 and postgres. Such short values must not hide every field that
// mentions them.
const (
	minWhole  = 6  // minimum bytes for a value to be hidden where it is the whole text
	minInside = 12 // minimum bytes for it to be hidden as a substring too
	maxSought = 64 // only this many bytes of a value are compared, which bounds the work
)

// conceal hides the parts of a report that contain the value of a live or declared Secret. Kustomize's replacements can
// copy such values into any field, and forges forward comments by email.
func conceal(report *plan.Report, live state.Reader, desired []plan.Desired) {
	secrets := slices.Collect(state.List[*corev1.Secret](live, ""))
	for i := range desired {
		if secret, ok := desired[i].Object.(*corev1.Secret); ok {
			secrets = append(secrets, secret)
		}
	}
	repeats := finder(secrets)
	hide := func(text *string) {
		if repeats(*text) {
			*text = plan.Concealed
		}
	}
	for _, change := range report.Objects {
		for i := range change.Fields {
			hide(&change.Fields[i].Old)
			hide(&change.Fields[i].New)
		}
	}
	for i := range report.Unpulled {
		hide(&report.Unpulled[i])
	}
	report.Problems, report.Notes = slices.Clone(report.Problems), slices.Clone(report.Notes)
	for _, list := range [][]object.Problem{report.Problems, report.Notes} {
		for i := range list {
			hide(&list[i].Message)
		}
	}
}

// finder returns a function that reports whether a text repeats a value of these Secrets, plain or in base64.
func finder(secrets []*corev1.Secret) func(text string) bool {
	var pairs []string
	for _, secret := range secrets {
		for _, value := range secret.Data {
			if len(value) < minWhole {
				continue
			}
			for _, form := range []string{string(value), base64.StdEncoding.EncodeToString(value)} {
				sought := strconv.Quote(strings.ToValidUTF8(form[:min(len(form), maxSought)], ""))
				if len(sought) >= minInside+len(`""`) {
					sought = sought[1 : len(sought)-1]
				}
				if len(sought) > minWhole { // binary data may be too short once invalid UTF-8 is dropped
					pairs = append(pairs, sought, "")
				}
			}
		}
	}
	remover := strings.NewReplacer(pairs...) // searches for all values in one pass
	return func(text string) bool {
		quoted := `"` + text + `"`
		return remover.Replace(quoted) != quoted
	}
}
