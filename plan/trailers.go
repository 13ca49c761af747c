package plan

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
)

// confirmationKeys are the keys of the trailers that only confirm what a commit's files do.
var confirmationKeys = []string{
	DeleteObjects, ReplaceHistory, ChangePassword, ReplaceMounts, ReplaceObjects,
	trailer.ReplaceClusterKey, upgrade.Trailer,
}

// Mentions returns everything in a text that looks like one of Mainstay's trailers.
func Mentions(text string) []trailer.Mention {
	others := []string{DeleteVolume, trailer.KeepVolume, trailer.StopJob, trailer.SkipChecks}
	return trailer.Mentions(slices.Concat(others, transferKeys, confirmationKeys), text)
}

// AffectsData reports whether a mention may delete or replace a claim's data, whatever the commit's files do.
func AffectsData(m trailer.Mention) bool {
	return m.IsTrailer && (m.Key == DeleteVolume || slices.Contains(transferKeys, m.Key))
}

// Destroys reports whether a trailer does harm in a cluster that it is not meant for. ReplaceHistory and
// ReplaceClusterKey do not, because their values identify what they replace.
func Destroys(m trailer.Mention) bool {
	keys := []string{DeleteObjects, ChangePassword, ReplaceMounts, ReplaceObjects, trailer.StopJob}
	return AffectsData(m) || slices.Contains(keys, m.Key)
}

// MessageNotes returns a note for each line of a commit message that looks like a trailer, but is not read as one.
func MessageNotes(message string) (notes []object.Problem) {
	for _, m := range Mentions(message) {
		var why string
		switch {
		case !m.IsTrailer:
			why = "it is not a trailer: to apply it, end a commit message with a blank line and this line"
		case m.Key == DeleteVolume && parseClaim(m.Value).Name == "":
			why = "it names no claim: write NAMESPACE/CLAIM"
		default:
			continue
		}
		notes = append(notes, NoEffect(m, why))
	}
	return notes
}

// NoEffect returns the note on a line of a commit message that is ignored.
func NoEffect(m trailer.Mention, why string) object.Problem {
	return object.Problem{
		Code:    object.CodeNoEffect,
		Message: quoteTrailer(m.String()) + " in the commit message has no effect, because " + why,
	}
}
