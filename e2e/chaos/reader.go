package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/mainstay-cluster/mainstay/e2e/chaos/history"
)

const (
	// partsPath lists the objects that carry their commit's generation.
	partsPath = "/api/v1/namespaces/default/configmaps"
	// onlyParts selects all of them, and leaves out the one other ConfigMap.
	onlyParts = "fieldSelector=metadata.name!%3Dkube-root-ca.crt"
	// maxPause is the longest pause between two reads of a client.
	maxPause = 80 * time.Millisecond
	pageSize = 7 // some commits fit on one page, others need many
)

// configMap has the fields of a ConfigMap that clients look at.
type configMap struct {
	Metadata struct{ Name, ResourceVersion string }
	Data     struct{ Generation string }
}

// generation returns the generation of the commit that made the object, or -1 if it has none.
func (m configMap) generation() int {
	n, err := strconv.Atoi(m.Data.Generation)
	if err != nil {
		return -1
	}
	return n
}

// page is a list, or one page of it.
type page struct {
	Metadata struct{ ResourceVersion, Continue string }
	Items    []configMap
}

// reader keeps reading from one server, in every way that the API offers.
type reader struct {
	*client
	server *server
	rng    *rand.Rand
	newest uint64 // newest version seen
	failed int    // failed requests, which are normal during faults
	record func(history.Read)
	now    func() time.Duration
}

// run reads until ctx ends.
func (r *reader) run(ctx context.Context) {
	ways := []func(context.Context, *history.Read) error{r.current, r.current, r.pages, r.one, r.local, r.atLeast}
	for sleep(ctx, upTo(r.rng, maxPause)) {
		read := history.Read{
			Client: r.name,
			Server: r.server.name,
			Level:  history.Linear,
			Parts:  map[string]int{},
			Began:  r.now(),
		}
		err := ways[r.rng.IntN(len(ways))](ctx, &read)
		read.Ended = r.now()
		if err != nil {
			r.failed++
			continue
		}
		r.newest = max(r.newest, read.Version)
		r.record(read)
	}
}

// current lists all objects with a linearizable read.
func (r *reader) current(ctx context.Context, read *history.Read) error {
	return r.list(ctx, read, "")
}

// pages is like current, but reads one page at a time.
func (r *reader) pages(ctx context.Context, read *history.Read) error {
	next := ""
	for {
		query := "&limit=" + strconv.Itoa(pageSize) + "&continue=" + url.QueryEscape(next)
		var err error
		if next, err = r.page(ctx, read, query); err != nil || next == "" {
			return err
		}
	}
}

// local lists the objects from the server's local state.
func (r *reader) local(ctx context.Context, read *history.Read) error {
	read.Level = history.Local
	return r.list(ctx, read, "&resourceVersion=0")
}

// atLeast lists the objects at the newest version that this client has seen, or a later one.
func (r *reader) atLeast(ctx context.Context, read *history.Read) error {
	read.Level = history.AtLeast
	read.Wanted = max(1, r.newest)
	return r.list(ctx, read, fmt.Sprintf("&resourceVersion=%d", read.Wanted))
}

// one reads a single object, one that every commit has.
func (r *reader) one(ctx context.Context, read *history.Read) error {
	var m configMap
	err := r.get(ctx, r.server, fmt.Sprintf("%s/part-%d", partsPath, r.rng.IntN(fewParts)), &m)
	if missing := (*statusError)(nil); errors.As(err, &missing) && missing.code == http.StatusNotFound {
		err = nil // the object must always exist, so record the empty answer: the judge rejects it
	} else if err == nil {
		read.Parts[m.Metadata.Name] = m.generation()
	}
	return err
}

func (r *reader) list(ctx context.Context, read *history.Read, query string) error {
	_, err := r.page(ctx, read, query)
	return err
}

// page reads one page and adds its objects to read. It returns the continue token of the next page.
func (r *reader) page(ctx context.Context, read *history.Read, query string) (next string, err error) {
	var p page
	if err := r.get(ctx, r.server, partsPath+"?"+onlyParts+query, &p); err != nil {
		return "", err
	}
	for _, m := range p.Items {
		read.Parts[m.Metadata.Name] = m.generation()
	}
	read.Version, err = strconv.ParseUint(p.Metadata.ResourceVersion, 10, 64)
	return p.Metadata.Continue, err
}

// shows returns an error unless a server shows all objects of a generation.
func (c *cluster) shows(s *server, generation int) error {
	r := reader{client: c.asker, server: s}
	read := history.Read{Parts: map[string]int{}}
	if err := r.local(context.Background(), &read); err != nil {
		return err
	}
	c.mu.Lock()
	want := c.history.Pushes[generation].Parts
	c.mu.Unlock()
	if len(read.Parts) != want || read.Generation() != generation {
		return fmt.Errorf("server %s has %d objects of generation %d, not %d of %d",
			s.name, len(read.Parts), read.Generation(), want, generation)
	}
	return nil
}

// prober measures whether the cluster answers. It keeps sending linearizable reads, and goes to the next server if one
// does not answer, as users' tools do.
type prober struct {
	*client
	servers []*server
	now     func() time.Duration
	answers []time.Duration // when each answer came
}

const (
	probeEvery   = 100 * time.Millisecond
	probeTimeout = 2 * time.Second // then the next server is asked
)

// run probes until ctx ends.
func (p *prober) run(ctx context.Context) {
	at := 0
	for sleep(ctx, probeEvery) {
		bounded, cancel := context.WithTimeout(ctx, probeTimeout)
		var m configMap
		err := p.get(bounded, p.servers[at], partsPath+"/part-0", &m)
		cancel()
		if err != nil {
			at = (at + 1) % len(p.servers)
			continue
		}
		p.answers = append(p.answers, p.now())
	}
}
