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
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// queryEvery is how often each query is sent. Prometheus is rarely set up to scrape more often.
	queryEvery = 15 * time.Second
	// readingLife is how long an answer counts if no newer one arrives.
	readingLife = 3 * queryEvery
	// queryTimeout and maxAnswer bound one query. The answer for 10 000 Pods takes about 1 MiB.
	queryTimeout = 5 * time.Second
	maxAnswer    = 4 << 20
	// queriesAtOnce limits the load on Prometheus.
	queriesAtOnce = 8
)

var (
	errNoPrometheus = errors.New("no Prometheus is configured: set spec.prometheus.url in mainstay.yaml")
	errNoAnswerYet  = errors.New("there is no recent answer from Prometheus")
)

// reading is the outcome of one query.
type reading struct {
	at     time.Time          // when the query was sent
	values map[string]float64 // in thousandths, by the label pod; "" for a series without it
	err    error
}

// prometheus queries Prometheus in the background, so that a slow one does not delay scaling by cpu and memory.
type prometheus struct {
	store  *state.Store
	client *http.Client

	mu       sync.Mutex
	readings map[string]reading // by query; guarded by mu
}

func newPrometheus(store *state.Store) *prometheus {
	p := &prometheus{store: store, readings: map[string]reading{}}
	p.client = &http.Client{
		Transport: &http.Transport{DialContext: p.dial, MaxIdleConnsPerHost: queriesAtOnce},
		// Only the address that Git names may be contacted.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return p
}

// get returns the newest outcome of a query.
func (p *prometheus) get(query string) reading {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r, ok := p.readings[query]; ok && time.Since(r.at) <= readingLife {
		return r
	}
	return reading{err: errNoAnswerYet}
}

// refresh sends every query that an autoscaler needs, and forgets all others.
func (p *prometheus) refresh(ctx context.Context) {
	defer p.client.CloseIdleConnections() // a Service's address may change until the next call
	view := p.store.View()
	needed := map[string]bool{}
	for a := range state.List[*hpa](view, "") {
		for i := range a.Spec.Metrics {
			needed[queryOf(a.Namespace, &a.Spec.Metrics[i])] = true
		}
	}
	delete(needed, "")
	var running errgroup.Group
	running.SetLimit(queriesAtOnce)
	for query := range needed {
		running.Go(func() error {
			r := reading{at: time.Now(), err: errNoPrometheus}
			if cluster := tables.Cluster(view); cluster != nil && cluster.Spec.Prometheus != nil {
				r.values, r.err = p.query(ctx, cluster.Spec.Prometheus.URL, query)
			}
			p.mu.Lock()
			defer p.mu.Unlock()
			p.readings[query] = r
			return nil
		})
	}
	_ = running.Wait() // errors are part of the readings
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.readings, func(query string, _ reading) bool { return !needed[query] })
}

// query sends one instant query.
func (p *prometheus) query(ctx context.Context, base, query string) (map[string]float64, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, queryTimeout, fmt.Errorf("no answer within %s", queryTimeout))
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
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer+1))
	if err != nil {
		return nil, fmt.Errorf("query Prometheus: %w", rootCause(ctx, err))
	}
	values, err := parseAnswer(resp.StatusCode, body)
	if err != nil {
		return nil, fmt.Errorf("query Prometheus: %w", err)
	}
	return values, nil
}

// rootCause strips the query and the local port from a network error. The port differs each time, which would turn one
// lasting failure into ever new Events.
func rootCause(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	var failed *net.OpError
	if errors.As(err, &failed) {
		return failed.Err
	}
	var request *url.Error
	if errors.As(err, &request) {
		return request.Err
	}
	return err
}

// parseAnswer returns the values of an instant vector. It leaves out values that cannot be a load, such as NaN.
func parseAnswer(status int, body []byte) (map[string]float64, error) {
	if len(body) > maxAnswer {
		return nil, fmt.Errorf("the answer is larger than %d MiB", maxAnswer>>20)
	}
	var answer struct {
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
	err := json.Unmarshal(body, &answer)
	switch {
	case err == nil && answer.Status == "error":
		return nil, fmt.Errorf("%.200s", object.OneLine(answer.Error))
	case status != http.StatusOK:
		return nil, fmt.Errorf("the answer has status %d: check spec.prometheus.url in mainstay.yaml", status)
	case err != nil || answer.Data.ResultType != "vector":
		return nil, errors.New("the answer is not a query result: check spec.prometheus.url in mainstay.yaml")
	}
	values := make(map[string]float64, len(answer.Data.Result))
	for _, series := range answer.Data.Result {
		text, _ := series.Value[1].(string)
		if value, err := strconv.ParseFloat(text, 64); err == nil && value >= 0 && !math.IsInf(1000*value, 0) {
			values[series.Metric["pod"]] = 1000 * value
		}
	}
	return values, nil
}

func (p *prometheus) dial(ctx context.Context, network, address string) (net.Conn, error) {
	address, err := resolveService(p.store.View(), address)
	if err != nil {
		return nil, err
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// resolveService replaces a host of the form NAME.NAMESPACE.svc by that Service's cluster IP, because servers do not
// use the cluster's DNS. It returns other addresses unchanged.
func resolveService(r state.Reader, address string) (string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", err
	}
	parts := strings.Split(strings.TrimSuffix(host, ".cluster.local"), ".")
	if len(parts) != 3 || parts[2] != "svc" {
		return address, nil
	}
	key := state.Key{Namespace: parts[1], Name: parts[0]}
	if service, ok := state.Get[*corev1.Service](r, key); ok {
		if ip, err := netip.ParseAddr(service.Spec.ClusterIP); err == nil {
			return net.JoinHostPort(ip.String(), port), nil
		}
	}
	return "", fmt.Errorf("there is no Service %s with a cluster IP", key)
}
