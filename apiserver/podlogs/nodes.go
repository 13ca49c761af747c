package podlogs

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/podlog"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// askConcurrency lets a server ask thousands of nodes within seconds.
	askConcurrency = 32
	// askTimeout is how long a request waits for nodes. The next request asks those that are left.
	askTimeout = 5 * time.Second
	// After a failure, a node is left alone for minRetryDelay and retryFactor times as long as the attempt took. So an
	// agent that is restarting is soon asked again, and a node that times out rarely delays a request.
	minRetryDelay = time.Second
	retryFactor   = 6
	// maxAnswerBytes allows 4 KiB for each Pod.
	maxAnswerBytes = podlog.MaxPodsPerNode << 12
	// maxWordBytes bounds a Pod's status and each of its owners.
	maxWordBytes = 320
)

// answer records that a node was asked for its deleted Pods.
type answer struct {
	received bool
	retryAt  time.Time
}

// unasked returns the nodes to ask now. complete is true if all Ready nodes have responded.
func (x *Index) unasked() (nodes []string, complete bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	complete = true
	for node := range state.List[*corev1.Node](x.Store.View(), "") {
		a := x.asked[node.Name]
		if x.Agents == nil || a.received || !object.NodeReady(node) {
			continue
		}
		complete = false
		if !time.Now().Before(a.retryAt) {
			nodes = append(nodes, node.Name)
		}
	}
	return nodes, complete
}

// askNodes asks the nodes that have not responded yet, for as long as askTimeout allows. It reports whether all have
// responded now.
func (x *Index) askNodes(ctx context.Context) (complete bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), askTimeout) // other requests wait for the result
	defer cancel()
	select {
	case x.asking <- struct{}{}:
		nodes, _ := x.unasked()
		x.askAll(ctx, nodes)
		<-x.asking
	case <-ctx.Done():
	}
	_, complete = x.unasked()
	return complete
}

func (x *Index) askAll(ctx context.Context, nodes []string) {
	var g errgroup.Group
	g.SetLimit(askConcurrency)
	for _, node := range nodes {
		g.Go(func() error {
			if ctx.Err() == nil {
				x.askAndRecord(ctx, node)
			}
			return nil
		})
	}
	_ = g.Wait() // the goroutines never return an error
}

func (x *Index) askAndRecord(ctx context.Context, node string) {
	start := time.Now()
	pods, err := x.ask(ctx, node)
	retryAt := time.Now().Add(minRetryDelay + retryFactor*time.Since(start))
	x.mu.Lock()
	defer x.mu.Unlock()
	x.asked[node] = answer{received: err == nil, retryAt: retryAt}
	for _, p := range pods[:min(len(pods), podlog.MaxPodsPerNode)] {
		x.addReported(node, p)
	}
}

// ask returns the deleted Pods whose logs a node keeps.
func (x *Index) ask(ctx context.Context, node string) ([]podlog.Pod, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+node+podlog.AgentPath, nil)
	if err != nil {
		return nil, err
	}
	req.Close = true // otherwise the server would keep a connection to every node
	resp, err := x.Agents.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusNotFound {
		return nil, nil // the agent is too old to keep logs
	}
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the agent responded with %s", resp.Status)
	}
	var list podlog.List
	err = json.NewDecoder(io.LimitReader(resp.Body, maxAnswerBytes)).Decode(&list)
	return list.Pods, err
}

// addReported adds a Pod that a node has reported, unless the Pod is known to have run on another node. The caller
// holds mu.
func (x *Index) addReported(node string, p podlog.Pod) {
	known, ok := x.deleted[p.UID]
	if ok && known.Node != node || !isValid(p) {
		return
	}
	p.Node = node
	if now := time.Now(); p.Deleted.After(now) {
		p.Deleted = now
	}
	x.add(p)
}

// isValid reports whether a reported Pod is small, and its names are safe in a URL.
func isValid(p podlog.Pod) bool {
	isBadName := func(name string) bool { return len(validation.IsDNS1123Subdomain(name)) > 0 }
	isLong := func(word string) bool { return len(word) > maxWordBytes }
	return p.IsDeleted() && len(p.Containers) > 0 && !isBadName(p.Namespace) && !isBadName(p.Name) &&
		!slices.ContainsFunc(p.Containers, func(c podlog.Container) bool { return isBadName(c.Name) }) &&
		!isLong(p.Status) && !isLong(string(p.UID)) && !slices.ContainsFunc(p.Owners, isLong)
}
