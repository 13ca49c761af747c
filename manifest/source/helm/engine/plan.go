package engine

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/job"
)

// maxProbes limits the additional renderings that find out where results land. Most charts need none, or one.
const maxProbes = 32

// entry is a key of a Secret.
type entry struct{ secret, key string }

// output is what a rendering installs.
type output struct {
	entries map[entry]string // decoded
	names   string           // of all objects, in lower case
	text    string           // all objects
}

func (r *renderer) outputOf(documents []document) output {
	out := output{entries: map[entry]string{}}
	var names, text strings.Builder
	for _, d := range documents {
		if !r.isInstalled(d) {
			continue
		}
		names.WriteString(strings.ToLower(d.text("metadata", "name")) + "\n")
		text.Write(d.JSON)
		if d.Secret != "" && !d.isAdded { // an added one must not become the destination of an existing password
			for key, value := range d.entries() {
				out.entries[entry{d.Secret, key}] = value
			}
		}
	}
	out.names, out.text = names.String(), text.String()
	return out
}

// form says how much of an entry a result is. The best form determines the destination.
type form int

const (
	whole form = iota
	part
	transformed
)

// landing is an entry that depends on a call.
type landing struct {
	entry
	form    form
	options string
}

// planner finds out where the results of calls land.
type planner struct {
	*renderer
	base     output
	landings map[*call][]landing
	public   map[string]bool
	unused   map[string]bool // the calls that do not change the output
	probes   int
}

// plan sets Response.Plan and Response.Generated, unless the output needs no key. It returns Plan.Volatile.
func (r *renderer) plan(g *generator, documents []document) (volatile map[string]bool) {
	if len(g.calls) == 0 {
		return nil
	}
	p := &planner{
		renderer: r,
		base:     r.outputOf(documents),
		landings: map[*call][]landing{},
		public:   map[string]bool{},
		unused:   map[string]bool{},
	}
	p.probe(slices.DeleteFunc(slices.Clone(g.calls), p.search))
	volatile = map[string]bool{}
	for _, c := range g.calls {
		if len(p.landings[c]) == 0 && !p.unused[c.id] && !c.isRepeated {
			volatile[c.id] = true
		}
	}
	if len(p.public) < len(g.calls) {
		r.Plan = &job.Plan{Destinations: map[string][]string{}, Public: p.public, Volatile: volatile}
		r.Generated = map[string]map[string]string{}
		p.planSecrets(g.calls)
		p.planOthers(g.calls, documents)
	}
	return volatile
}

// settleStandIns gives a rendering without the key stand-ins that depend on where they land, as the real values do.
// Otherwise a plan would show a change when a chart renames a template or adds a call. Annotations keep theirs, because
// their checksums are deployed.
func (r *renderer) settleStandIns(documents []document) {
	if r.Plan == nil || len(r.Plan.Destinations) == 0 {
		return
	}
	g := newGenerator(r.Request)
	g.destinations = r.Plan.Destinations
	rendered, _ := r.renderAll(g) // if it fails, the stand-ins stay
	settled := byID(rendered)
	for i := range documents {
		d := &documents[i]
		for _, path := range [][]string{{"data"}, {"stringData"}, {"spec", "template", "spec"}} {
			if value := jsontree.At(settled[d.id()].value, path...); value != nil {
				d.set(value, path...)
			}
		}
	}
}

// planSecrets plans the calls whose results land in Secrets.
func (p *planner) planSecrets(calls []*call) {
	counts, contents := map[string]int{}, map[entry][]string{}
	for _, c := range calls {
		if len(p.landings[c]) == 0 {
			continue
		}
		destination := p.destination(c, slices.MinFunc(p.landings[c], compareLandings).entry)
		place := fmt.Sprintf("%q", destination)
		counts[place]++
		p.Plan.Destinations[c.id] = append(destination, strconv.Itoa(counts[place]))
		for _, l := range p.landings[c] {
			content := fmt.Sprintln(place, counts[place], l.form, l.options)
			contents[l.entry] = append(contents[l.entry], content)
		}
	}
	for e, content := range contents {
		slices.Sort(content)
		p.record("Secret "+e.secret, e.key, digestOf(strings.Join(content, "")))
	}
}

// planOthers records the results that land in no Secret. It ignores Jobs, which keep no password, and annotations.
func (p *planner) planOthers(calls []*call, documents []document) {
	for _, d := range documents {
		if d.Secret != "" || d.isJob() || !p.isInstalled(d) {
			continue
		}
		texts := d.entries()
		if texts == nil {
			texts = map[string]string{"": d.podSpec()}
		}
		for key, text := range texts {
			var contents []string
			for _, c := range calls {
				for _, r := range c.results {
					if len(p.landings[c]) == 0 && !p.public[c.id] && !c.isSalt() && r.isIn(text) {
						contents = append(contents, fmt.Sprintln(p.Namespace, p.Name, key, c.id, r.options))
					}
				}
			}
			if len(contents) > 0 {
				p.record(d.Title, cmp.Or(key, "spec"), digestOf(strings.Join(contents, "")))
			}
		}
	}
}

// isSalt reports whether another result of the call would stand for the same password.
func (c *call) isSalt() bool { return c.function == "bcrypt" || c.function == "encryptAES" }

// podSpec returns the Pod spec of a workload, as text.
func (d document) podSpec() string {
	return fmt.Sprint(
		jsontree.At(d.value, "spec", "template", "spec"),
		jsontree.At(d.value, "spec", "jobTemplate", "spec", "template", "spec"),
	)
}

func (p *planner) record(title, key, digest string) {
	if p.Generated[title] == nil {
		p.Generated[title] = map[string]string{}
	}
	p.Generated[title][key] = digest
}

func digestOf(text string) string { return fmt.Sprintf("%.16x", sha256.Sum256([]byte(text))) }

func compareLandings(a, b landing) int {
	return cmp.Or(cmp.Compare(a.form, b.form), strings.Compare(a.secret, b.secret), strings.Compare(a.key, b.key))
}

// destination returns what a call's seed is derived from. It includes the release's namespace, so that a release
// cannot learn the passwords of another namespace by rendering a Secret for it.
func (r *renderer) destination(c *call, e entry) []string {
	return []string{"secret", r.Namespace, e.secret, e.key, c.function}
}

// search looks for the results of a call in the output, and reports whether it has found any.
func (p *planner) search(c *call) (found bool) {
	for _, r := range c.results {
		for e, value := range p.base.entries {
			if r.isIn(value) {
				p.landings[c] = append(p.landings[c], landing{e, r.formIn(value), r.options})
			}
		}
		found = found || r.isIn(p.base.text)
	}
	if found && len(p.landings[c]) == 0 && c.isIn(p.base.names) {
		p.public[c.id] = true
	}
	return found || len(p.landings[c]) > 0
}

func (r *result) formIn(value string) form {
	switch {
	case strings.TrimSpace(value) == strings.TrimSpace(r.text):
		return whole
	case len(r.marks) > 0 && strings.Contains(value, r.marks[0]):
		return part
	}
	return transformed
}

// isIn reports whether names have the beginning of a call's result. Names cannot be secret, and must be known without
// the key.
func (c *call) isIn(names string) bool {
	const length = 4 // charts often shorten the result
	return slices.ContainsFunc(c.results, func(r *result) bool {
		return strings.Contains(names, strings.ToLower(r.text[:min(length, len(r.text))]))
	})
}

// probe finds the results that search has missed, because they are short or transformed. It renders again with other
// results for these calls. If Secrets or names change, it does the same for each half of the calls.
func (p *planner) probe(calls []*call) {
	p.probes++
	if len(calls) == 0 || p.probes > maxProbes {
		return
	}
	g := newGenerator(p.Request)
	g.shifted = map[string]bool{}
	for _, c := range calls {
		g.shifted[c.id] = true
	}
	documents, problem := p.renderAll(g)
	if problem != nil {
		return
	}
	out := p.outputOf(documents)
	changed := maps.Clone(p.base.entries)
	maps.DeleteFunc(changed, func(e entry, value string) bool {
		other, ok := out.entries[e]
		return !ok || other == value
	})
	switch c := calls[0]; {
	case out.text == p.base.text:
		maps.Copy(p.public, g.shifted)
		maps.Copy(p.unused, g.shifted)
	case len(changed) == 0 && out.names == p.base.names:
	case len(calls) > 1:
		p.probe(calls[:len(calls)/2])
		p.probe(calls[len(calls)/2:])
	case len(changed) == 0 && c.isIn(p.base.names):
		p.public[c.id] = true
	default:
		for e, value := range changed {
			for _, r := range c.results {
				p.landings[c] = append(p.landings[c], landing{e, r.formIn(value), r.options})
			}
		}
	}
}
