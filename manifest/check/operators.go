package check

import (
	"cmp"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// apiClientNotes returns the notes on custom objects, and on the programs that would act on them.
func apiClientNotes(c *manifest.Compilation) []object.Problem {
	clients := apiClients(c)
	notes := operatorNotes(c.Custom, clients) // writeNotes skips the clients that these name
	return append(notes, writeNotes(clients)...)
}

// operatorNotes returns a note for each group of custom objects that nothing will act on. There is no note if a
// declared program only reads the objects, since the API allows reads.
func operatorNotes(objects []decode.Located, clients []*apiClient) []object.Problem {
	if len(objects) == 0 {
		return nil
	}
	readers := map[string][]*apiClient{} // by API group
	for _, client := range clients {
		for _, group := range slices.Compact(slices.Sorted(slices.Values(client.groups()))) {
			readers[group] = append(readers[group], client)
		}
	}
	var found manifest.NoteGroups
	messages := map[string]string{} // by kind
	for _, d := range objects {
		message, known := messages[d.ID.Kind]
		if !known {
			message = operatorMessage(d.Kind, readers[d.Kind.Group])
			messages[d.ID.Kind] = message
		}
		if message != "" {
			found.Add(message, func() object.Problem {
				return d.ProblemAt(object.CodeNoEffect, d.Pos, "", "%s", message)
			})
		}
	}
	return found.Notes()
}

// operatorMessage returns the note on objects of a kind, or "". It also marks each reader that expects to write, so
// that writeNotes does not add a second note.
func operatorMessage(kind object.Kind, readers []*apiClient) string {
	effect := decode.OperatorEffect(kind.Group, kind.Kind)
	if effect == "" && source.IsToolKind(kind.Group, kind.Kind) {
		return ""
	}
	var writer *apiClient
	for _, client := range readers {
		if client.writes() {
			client.hasWriteNote = true
			writer = cmp.Or(writer, client)
		}
	}
	switch {
	case effect != "":
		return "is only stored: " + effect
	case writer != nil:
		return "is only stored: " + writer.workload.Name() + " can read objects of " + kind.Group +
			", but the API rejects its writes, so it creates nothing and sets no status; commit what it would create"
	case len(readers) == 0:
		return "is only stored: Mainstay does not act on objects of " + kind.Group +
			", and no operator can, since the API rejects writes; commit what an operator would create"
	}
	return ""
}
