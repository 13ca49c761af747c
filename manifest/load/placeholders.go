package load

import (
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/addon/sealed"
	"github.com/mainstay-cluster/mainstay/manifest/apifield"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
)

// The checks treat placeholders like any other values. Problems that may be due to a placeholder are removed
// afterwards, so a new check need not know about encryption.

// doubts identifies the problems that may be caused by placeholders.
type doubts struct {
	objects       map[string]decode.Located // the objects with placeholders, by title
	hasUnverified bool
}

func doubtsOf(all []decode.Located) doubts {
	found := doubts{objects: map[string]decode.Located{}}
	for _, d := range all {
		if d.HasPlaceholders() {
			found.objects[d.Title()] = d
		}
		found.hasUnverified = found.hasUnverified || d.Unverified
	}
	return found
}

// valueCodes are the codes of problems that can depend on the values of fields.
var valueCodes = []object.ProblemCode{
	object.CodeInvalidValue, object.CodeUnsupportedValue, object.CodeMissingField, object.CodeSuspiciousValue,
	object.CodeUndeclaredReference, object.CodeInvalidReference, object.CodeConflict, object.CodeAdmissionDenied,
	object.CodeNoEffect, object.CodeInvalidCertificate,
}

// covers reports whether p may be caused by a placeholder.
func (s doubts) covers(p object.Problem) bool {
	if len(s.objects) == 0 || !slices.Contains(valueCodes, p.Code) {
		return false
	}
	d, hasPlaceholders := s.objects[p.Object]
	switch {
	case encrypted.HasPlaceholder(p.Message):
		return true
	case hasPlaceholders && d.Unverified:
		return true
	case p.Code == object.CodeAdmissionDenied: // a quota adds up the values of many objects
		return s.hasUnverified
	}
	return p.Unverified
}

// setAside moves the problems and notes that placeholders may have caused to r.Doubtful. The problems that are listed
// in certain always stay.
func (r *result) setAside(certain []object.Problem) {
	doubts := doubtsOf(r.Objects)
	isCertain := sets.New(certain...)
	isDoubtful := func(p object.Problem) bool {
		covered := !isCertain.Has(p) && doubts.covers(p)
		if covered {
			r.Doubtful = append(r.Doubtful, p)
		}
		return covered
	}
	r.Problems = slices.DeleteFunc(r.Problems, isDoubtful)
	r.Notes = slices.DeleteFunc(r.Notes, isDoubtful)
	r.Notes = append(r.Notes, publicValueNotes(r.Objects)...)
}

// publicValues are the fields that cannot be hidden, because other things are identified by them. A pattern matches the
// kind and the path of a field.
var publicValues = []struct {
	pattern *regexp.Regexp
	shownTo string
}{
	{
		regexp.MustCompile(`\.(containers|initContainers)\[\d+\]\.name$`),
		"the name of a container is shown to everyone who may read its Pod",
	},
	{
		regexp.MustCompile(`^(Ingress|IngressRoute|Gateway|HTTPRoute|GRPCRoute|Certificate) spec.*` +
			`\.(host|hosts|hostname|hostnames|dnsNames|match)(\[\d+\])?$|` +
			`\.external-dns\.alpha\.kubernetes\.io/hostname$`),
		"host names are shown by `mainstay hosts` and `status`, and in health reports, alerts and metrics",
	},
}

// publicValueNotes warns of the encrypted fields that are publicValues.
func publicValueNotes(all []decode.Located) []object.Problem {
	var found manifest.NoteGroups
	for _, d := range all {
		for _, f := range d.Encrypted {
			field := apifield.Join(f.Path)
			for _, public := range publicValues {
				if public.pattern.MatchString(d.Kind.Kind + " " + field) {
					found.AddField(object.CodeSuspiciousValue, d, field, "is encrypted, but "+public.shownTo)
				}
			}
		}
	}
	return found.Notes()
}

// hideValues redacts the messages that may contain a decrypted value from the result for a decrypted tree. public is
// the result for the same tree with placeholders.
func (r *result) hideValues(public *result) {
	known := map[object.Problem]bool{}
	for _, p := range slices.Concat(public.Problems, public.Notes, public.Doubtful) {
		p.Unverified = false // as in a decrypted tree
		known[p] = true
	}
	doubts, names := doubtsOf(public.Objects), publicNamesOf(public)
	for i, p := range r.Problems {
		d, isEncrypted := doubts.objects[p.Object]
		isSecretData := isEncrypted && d.ID.Kind == "Secret" && strings.HasPrefix(p.Field, "data")
		isSafe := isSecretData || p.Code == object.CodeDecryptionFailed || encrypted.HasConstantMessage(p)
		if !known[p] && !isSafe {
			r.Problems[i].Subject, r.Problems[i].Message = "", hiddenMessage
		}
		if !known[p] {
			r.Problems[i] = names.restrict(r.Problems[i])
		}
	}
	r.Problems = slices.Compact(r.Problems)
	r.Notes = slices.DeleteFunc(r.Notes, func(p object.Problem) bool {
		_, isEncrypted := doubts.objects[p.Object]
		return !known[p] && (isEncrypted || p.Code != object.CodeInvalidCertificate) // see certificateDetail
	})
}

// publicNames holds the objects of a tree with placeholders, by title. Their names are known without a key.
type publicNames map[string]bool

func publicNamesOf(public *result) publicNames {
	names := publicNames{"": true}
	for _, d := range public.Objects {
		names[d.Title()] = true
		if d.ID.Kind == "Secret" {
			names[sealed.Kind+" "+d.ID.String()] = true // it may come from one
		}
	}
	for _, p := range slices.Concat(public.Problems, public.Doubtful) {
		names[p.Object] = true
	}
	return names
}

// restrict leaves only the position of a problem whose object got its name from a decrypted value.
func (names publicNames) restrict(p object.Problem) object.Problem {
	if !names[p.Object] {
		p.Object, p.Field = "", ""
		p.Subject, p.Message = "", hiddenMessage
	}
	return p
}

const hiddenMessage = "is rejected after decryption, and the reason may contain a secret: " +
	"to see it, run `mainstay secret decrypt .` in a copy of the repository, and then `mainstay lint`"
