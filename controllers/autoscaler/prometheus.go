package autoscaler

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/netguard"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// queryPeriod is how often each query is sent. Prometheus is rarely set up to scrape more often.
	queryPeriod = 15 * time.Second
	// resultTTL is how long a result stays valid if no newer one arrives.
	resultTTL = 3 * queryPeriod
	// queryTimeout and maxResponseSize bound one query. The response for 10 000 Pods takes about 1 MiB.
	queryTimeout    = 5 * time.Second
	maxResponseSize = 4 << 20
	// maxConcurrentQueries limits the load on Prometheus.
	maxConcurrentQueries = 8
)

var (
	errNoPrometheus   = errors.New("no Prometheus is configured: set spec.prometheus.url in mainstay.yaml")
	errNoRecentResult = errors.New("no recent response from Prometheus")
)

// queryResult is the outcome of one query.
type queryResult struct {
	sentAt time.Time          // when the query was sent
	values map[string]float64 // in thousandths, keyed by the pod label; "" if a series has none
	err    error
}

// prometheus queries Prometheus in the background, so that a slow server does not delay scaling on CPU and memory.
type prometheus struct {
	store   *state.Store
	client  *http.Client
	timeout time.Duration // timeout for a single query

	mu      sync.Mutex
	results map[string]queryResult // keyed by query; guarded by mu
}

func newPrometheus(store *state.Store) *prometheus {
	p := &prometheus{store: store, timeout: queryTimeout, results: map[string]queryResult{}}
	p.client = &http.Client{
		Transport: &http.Transport{DialContext: p.dial, MaxIdleConnsPerHost: maxConcurrentQueries},
		// Only the address configured in Git may be contacted.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return p
}

// get returns the newest outcome of a query.
func (p *prometheus) get(query string) queryResult {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r, ok := p.results[query]; ok && time.Since(r.sentAt) <= resultTTL {
		return r
	}
	return queryResult{err: errNoRecentResult}
}

// refresh sends every query that an autoscaler needs, and drops the cached results of all other queries.
func (p *prometheus) refresh(ctx context.Context) {
	defer p.client.CloseIdleConnections() // a Service's address may change before the next call
	view := p.store.View()
	needed := map[string]bool{}
	for a := range state.List[*hpa](view, "") {
		for i := range a.Spec.Metrics {
			needed[queryOf(a.Namespace, &a.Spec.Metrics[i])] = true
		}
	}
	delete(needed, "")
	var group errgroup.Group
	group.SetLimit(maxConcurrentQueries)
	for query := range needed {
		group.Go(func() error {
			r := queryResult{sentAt: time.Now(), err: errNoPrometheus}
			if cluster := tables.Cluster(view); cluster != nil && cluster.Spec.Prometheus != nil {
				r.values, r.err = p.query(ctx, cluster.Spec.Prometheus.URL, query)
			}
			p.mu.Lock()
			defer p.mu.Unlock()
			p.results[query] = r
			return nil
		})
	}
	_ = group.Wait() // errors are part of the results
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.results, func(query string, _ queryResult) bool { return !needed[query] })
}

// query sends one instant query.
func (p *prometheus) query(ctx context.Context, base, query string) (map[string]float64, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, p.timeout, fmt.Errorf("no response within %s", p.timeout))
	defer cancel()
	address := strings.TrimSuffix(base, "/") + "/api/v1/query?" + url.Values{"query": {query}}.Encode()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, fmt.Errorf("query Prometheus: %w", err)
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("query Prometheus: %w", rootCause(ctx, err))
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseSize+1))
	if err != nil {
		return nil, fmt.Errorf("query Prometheus: %w", rootCause(ctx, err))
	}
	values, err := parseResponse(resp.StatusCode, body)
	if err != nil {
		return nil, fmt.Errorf("query Prometheus: %w", err)
	}
	return values, nil
}

// rootCause strips the query and the local port from a network error. The port differs each time, which would turn one
// persistent failure into a stream of distinct Events.
func rootCause(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	if opErr, ok := errors.AsType[*net.OpError](err); ok {
		return opErr.Err
	}
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		return urlErr.Err
	}
	return err
}

// parseResponse returns the values of an instant vector. It skips values that cannot be a load, such as NaN.
func parseResponse(status int, body []byte) (map[string]float64, error) {
	if len(body) > maxResponseSize {
		return nil, fmt.Errorf("the response is larger than %d MiB", maxResponseSize>>20)
	}
	var response struct {
		Status string
		Error  string
		Data   struct {
			ResultType string
			Result     []struct {
				Metric map[string]string
				Value  [2]any // the time, and the value as text
			}
		}
	}
	err := json.Unmarshal(body, &response)
	switch {
	case err == nil && response.Status == "error":
		return nil, fmt.Errorf("%.200s", display.OneLine(response.Error))
	case status != http.StatusOK:
		return nil, fmt.Errorf("unexpected HTTP status %d: check spec.prometheus.url in mainstay.yaml", status)
	case err != nil || response.Data.ResultType != "vector":
		return nil, errors.New("the response is not a query result: check spec.prometheus.url in mainstay.yaml")
	}
	values := make(map[string]float64, len(response.Data.Result))
	for _, series := range response.Data.Result {
		text, _ := series.Value[1].(string)
		if value, err := strconv.ParseFloat(text, 64); err == nil && value >= 0 && !math.IsInf(1000*value, 0) {
			values[series.Metric["pod"]] = 1000 * value
		}
	}
	return values, nil
}

func (p *prometheus) dial(ctx context.Context, network, address string) (net.Conn, error) {
	address, err := tables.ResolveService(p.store.View(), address)
	if err != nil {
		return nil, err
	}
	return netguard.Rule{}.Dial(ctx, network, address) // the minimum has checked the host with the commit
}
