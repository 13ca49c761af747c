package engine

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/manifest/source/helm/job"
)

// Clusters keep what this file generates as the passwords of their databases. No result may ever change.

// generator replaces the random numbers, the time and the lookups of one rendering, and records who has asked for them.
type generator struct {
	release string
	seeds   *job.Seeds      // nil without the cluster key
	shifted map[string]bool // the calls that get other numbers, to find out where their results land
	// destinations is job.Plan.Destinations, if the stand-ins depend on them.
	destinations map[string][]string

	template string // the outermost template that is running, without the name of the release's chart
	depth    int
	counts   map[string]int
	calls    []*call

	now      time.Time
	usedTime bool

	namespace    string
	fullTemplate string // template, as Helm shows it
	found        []job.Found
	installed    []document // nil unless this is an upgrade
	queries      []query
}

func newGenerator(request *job.Request) *generator {
	return &generator{
		release:   request.Namespace + "/" + request.Name,
		seeds:     request.Seeds,
		counts:    map[string]int{},
		now:       fixedTime,
		namespace: request.Namespace,
		found:     request.Found,
	}
}

// forUpgrade returns a generator with the same results, for the upgrade of an install.
func (g *generator) forUpgrade(installed []document) *generator {
	second := *g
	second.counts = map[string]int{}
	second.calls = nil
	second.installed = installed
	return &second
}

// addCallsOf adds the calls that only the upgrade has made.
func (g *generator) addCallsOf(upgrade *generator) {
	for _, c := range upgrade.calls {
		if !slices.ContainsFunc(g.calls, func(known *call) bool { return known.id == c.id }) {
			g.calls = append(g.calls, c)
		}
	}
	g.queries = upgrade.queries
}

// call is one call of a template function that is random in Helm. It is an endless stream of numbers.
type call struct {
	id, function string
	results      []*result
	isKeyed      bool // the seed comes from the cluster key
	isRepeated   bool // its template is being included in another, as for the checksum of a Secret

	seed    []byte
	counter uint64
	shift   uint64
}

// result is a text that a call has returned.
type result struct {
	call    *call
	text    string
	options string   // the arguments that text depends on
	marks   []string // a line of text, and what functions have made of it
}

// minMark is the length from which a random text does not occur by chance.
const minMark = 8

func (g *generator) enter(template string) string {
	g.depth++
	if g.depth == 1 {
		g.fullTemplate = template
		_, g.template, _ = strings.Cut(template, "/")
	}
	return ""
}

func (g *generator) leave() string {
	g.depth--
	return ""
}

// newCall starts a call. Without the cluster key, its seed is public.
func (g *generator) newCall(function string) *call {
	place := g.template + " " + function
	g.counts[place]++
	c := &call{id: fmt.Sprint(place, " ", g.counts[place]), function: function, isRepeated: g.depth > 1}
	c.isKeyed = g.seeds != nil && !g.seeds.Public[c.id]
	switch {
	case g.destinations[c.id] != nil:
		c.seed = mac([]byte(g.release), fmt.Appendf(nil, "%q", g.destinations[c.id]))
	case !c.isKeyed:
		c.seed = mac([]byte(g.release), []byte(c.id))
	case g.seeds.ByCall[c.id] != nil:
		c.seed = g.seeds.ByCall[c.id]
	default:
		c.seed = mac(g.seeds.Release, []byte(c.id))
	}
	if g.shifted[c.id] {
		c.shift = 1
	}
	g.calls = append(g.calls, c)
	return c
}

func mac(key, message []byte) []byte {
	h := hmac.New(sha256.New, key)
	h.Write(message)
	return h.Sum(nil)
}

// below returns the next number, from 0 to n-1.
func (c *call) below(n int) int {
	block := mac(c.seed, binary.BigEndian.AppendUint64(nil, c.counter))
	c.counter++
	return int((binary.BigEndian.Uint64(block) + c.shift) % uint64(n))
}

// Read implements io.Reader. It never fails.
func (c *call) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(c.below(256))
	}
	return len(p), nil
}

func (c *call) bytes(n int) []byte {
	p := make([]byte, n)
	_, _ = c.Read(p)
	return p
}

// returns records a result, and returns its text.
func (c *call) returns(text string, options ...any) string {
	r := &result{call: c, text: text, options: fmt.Sprintln(options...)}
	mark := text
	for line := range strings.Lines(text) {
		if len(line) == pemLine { // templates indent the lines of a key, and the first ones are not random
			mark = strings.TrimSpace(line)
		}
	}
	if len(mark) >= minMark {
		r.marks = []string{mark}
	}
	c.results = append(c.results, r)
	return text
}

// follow records that a function has turned input into output, and returns output.
func (g *generator) follow(input, output string) string {
	for _, c := range g.calls {
		for _, r := range c.results {
			if len(output) >= minMark && r.isIn(input) {
				r.marks = append(r.marks, output)
			}
		}
	}
	return output
}

func (r *result) isIn(text string) bool {
	return slices.ContainsFunc(r.marks, func(mark string) bool { return strings.Contains(text, mark) })
}
