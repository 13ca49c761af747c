package check

import (
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/scrape"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// monitorNotes returns notes on what the targets of ServiceMonitors and PodMonitors cannot express.
func monitorNotes(custom []decode.Located) []object.Problem {
	const unused = "has no effect, because HTTP discovery cannot pass it to Prometheus: set it in the scrape job"
	var found noteGroups
	for _, d := range custom {
		kind := d.Kind.Kind
		if d.Kind.Group != scrape.Group || kind != scrape.ServiceMonitor && kind != scrape.PodMonitor {
			continue
		}
		if _, err := scrape.Parse(kind, d.ID.Namespace, d.ID.Name, d.Declared); err != nil && !d.HasPlaceholders() {
			found.addField(object.CodeNoEffect, d, err.Field, err.Message+", so the monitor has no targets")
		}
		for _, field := range scrape.UnusedFields(kind, d.Declared) {
			found.add(field[strings.LastIndexByte(field, '.'):], func() object.Problem {
				return d.FieldProblem(object.CodeNoEffect, field, unused)
			})
		}
	}
	return found.notes()
}
