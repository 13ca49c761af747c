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

	"github.com/mainstay-cluster/mainstay/test/e2e/chaos/history"
)

const (
	// partsPath lists the objects that carry their commit's generation.
	partsPath = "/api/v1/namespaces/default/configmaps"
	// partsSelector selects all of those objects, and omits the only other ConfigMap.
	partsSelector = "fieldSelector=metadata.name!%3Dkube-root-ca.crt"
	// maxPause is the longest pause between two reads of a client.
	maxPause = 80 * time.Millisecond
	pageSize = 7 // some commits fit on one page, others need many
)

// configMap has the fields of a ConfigMap that clients look at.
type configMap struct {
	Metadata struct{ Name, ResourceVersion string }
	Data     struct{ Generation string }
}

// generation returns the generation of the commit that wrote the object, or -1 if it has none.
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
}

// run reads until ctx is done.
func (r *reader) run(ctx context.Context) {
	methods := []func(context.Context, *history.Read) error{
		r.listLinearizable, r.listLinearizable, r.listPaged, r.getOne, r.listLocal, r.listAtLeast,
	}
	for sleep(ctx, randomDuration(r.rng, maxPause)) {
		read := history.Read{
			Client: r.name,
			Server: r.server.name,
			Level:  history.Linear,
			Parts:  map[string]int{},
			Began:  r.cluster.now(),
		}
		err := methods[r.rng.IntN(len(methods))](ctx, &read)
		read.Ended = r.cluster.now()
		if err != nil {
			r.failed++
			continue
		}
		r.newest = max(r.newest, read.Version)
		record(r.cluster, &r.cluster.history.Reads, read)
	}
}

// listLinearizable lists all objects with a linearizable read.
func (r *reader) listLinearizable(ctx context.Context, read *history.Read) error {
	return r.list(ctx, read, "")
}

// listPaged is like listLinearizable, but reads one page at a time.
func (r *reader) listPaged(ctx context.Context, read *history.Read) error {
	next := ""
	for {
		query := "&limit=" + strconv.Itoa(pageSize) + "&continue=" + url.QueryEscape(next)
		var err error
		if next, err = r.listPage(ctx, read, query); err != nil || next == "" {
			return err
		}
	}
}

// listLocal lists the objects from the server's local state.
func (r *reader) listLocal(ctx context.Context, read *history.Read) error {
	read.Level = history.Local
	return r.list(ctx, read, "&resourceVersion=0")
}

// listAtLeast lists the objects at the newest version that this client has seen, or a later one.
func (r *reader) listAtLeast(ctx context.Context, read *history.Read) error {
	read.Level = history.AtLeast
	read.Wanted = max(1, r.newest)
	return r.list(ctx, read, fmt.Sprintf("&resourceVersion=%d", read.Wanted))
}

// getOne reads a single object that exists in every commit.
func (r *reader) getOne(ctx context.Context, read *history.Read) error {
	var m configMap
	err := r.get(ctx, r.server, fmt.Sprintf("%s/part-%d", partsPath, r.rng.IntN(minParts)), &m)
	if status := (*statusError)(nil); errors.As(err, &status) && status.code == http.StatusNotFound {
		err = nil // the object must always exist, so record the empty result, which the history check rejects
	} else if err == nil {
		read.Parts[m.Metadata.Name] = m.generation()
	}
	return err
}

func (r *reader) list(ctx context.Context, read *history.Read, query string) error {
	_, err := r.listPage(ctx, read, query)
	return err
}

// listPage reads one page and adds its objects to read. It returns the continue token of the next page.
func (r *reader) listPage(ctx context.Context, read *history.Read, query string) (next string, err error) {
	var p page
	if err := r.get(ctx, r.server, partsPath+"?"+partsSelector+query, &p); err != nil {
		return "", err
	}
	for _, m := range p.Items {
		read.Parts[m.Metadata.Name] = m.generation()
	}
	read.Version, err = strconv.ParseUint(p.Metadata.ResourceVersion, 10, 64)
	return p.Metadata.Continue, err
}

// checkGeneration returns an error unless a server shows all objects of a generation.
func (c *cluster) checkGeneration(s *server, generation int) error {
	r := reader{client: c.observer, server: s}
	read := history.Read{Parts: map[string]int{}}
	if err := r.listLocal(context.Background(), &read); err != nil {
		return err
	}
	c.mu.Lock()
	want := c.history.Pushes[generation].Parts
	c.mu.Unlock()
	if len(read.Parts) != want || read.Generation() != generation {
		return fmt.Errorf("server %s has %d objects of generation %d, want %d objects of generation %d",
			s.name, len(read.Parts), read.Generation(), want, generation)
	}
	return nil
}

const (
	probeInterval = 100 * time.Millisecond
	probeTimeout  = 2 * time.Second // after this, the prober tries the next server
)

// probe measures availability until ctx is done. It keeps sending linearizable reads, and fails over to the next server
// if one does not respond, as real clients do.
func (c *cluster) probe(ctx context.Context) {
	prober := c.newClient("prober")
	current := 0
	for sleep(ctx, probeInterval) {
		requestCtx, cancel := context.WithTimeout(ctx, probeTimeout)
		var m configMap
		err := prober.get(requestCtx, c.servers[current], partsPath+"/part-0", &m)
		cancel()
		if err != nil {
			current = (current + 1) % len(c.servers)
			continue
		}
		record(c, &c.history.Answers, c.now())
	}
}
