// Package monitors checks the ServiceMonitors and PodMonitors of the Prometheus operator. They stay custom resources,
// and package scrape finds their targets. Start at Notes.
package monitors

import (
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/scrape"
	"github.com/mainstay-cluster/mainstay/manifest"
)

// Notes returns notes on what the targets of ServiceMonitors and PodMonitors cannot express.
func Notes(c *manifest.Compilation) []object.Problem {
	const unused = "has no effect, because HTTP discovery cannot pass it to Prometheus: set it in the scrape job"
	var found manifest.NoteGroups
	for _, d := range c.Custom {
		kind := d.Kind.Kind
		if d.Kind.Group != scrape.Group || kind != scrape.ServiceMonitor && kind != scrape.PodMonitor {
			continue
		}
		if _, err := scrape.Parse(kind, d.ID.Namespace, d.ID.Name, d.Declared); err != nil && !d.HasPlaceholders() {
			found.AddField(object.CodeNoEffect, d, err.Field, err.Message+", so the monitor has no targets")
		}
		for _, field := range scrape.UnusedFields(kind, d.Declared) {
			found.Add(field[strings.LastIndexByte(field, '.'):], func() object.Problem {
				return d.FieldProblem(object.CodeNoEffect, field, unused)
			})
		}
	}
	return found.Notes()
}
