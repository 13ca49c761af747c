// Command fleetload simulates a fleet of agents without engines, to measure what they cost a server. Each agent has its
// own certificate and its own connection. The certificates come from the CA in the server's data directory, because
// joining thousands of agents with tokens would take longer than the measurement.
//
// Usage: fleetload SERVER DATA-DIR CLUSTER NODES CHANGES-PER-SECOND
//
// Whenever a node receives a ConfigMap that its Pods mount, fleetload prints a line "mounted NODE NAME LABEL PODS
// TIME", with the value of the label "state" and the time in nanoseconds.
//
// CHANGES-PER-SECOND is how many Pods per second stop being Ready. Each is Ready again a second later. The message of
// the condition Ready contains the time of the change in nanoseconds.
package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/link/linktest"
	"github.com/mainstay-cluster/mainstay/server/pki"
)

const (
	// podStart is how long a Pod takes to become Ready.
	podStart = 50 * time.Millisecond
	// unready is how long a changed Pod is not Ready.
	unready = time.Second
	// joinGap is the time between the starts of two agents. Real machines do not start at the same instant either.
	joinGap = time.Millisecond
	// silence is how long a server may send nothing before an agent pings it, and how long the agent then waits for the
	// reply. It is the same as in package calls.
	silence = 5 * time.Second
)

// gcPercent lets the fleet use more memory and less processor time, because it runs on the same machine as the server
// that is measured.
const gcPercent = 400

func main() {
	debug.SetGCPercent(gcPercent)
	if len(os.Args) != 6 {
		log.Fatal("usage: fleetload SERVER DATA-DIR CLUSTER NODES CHANGES-PER-SECOND")
	}
	nodes, err := strconv.Atoi(os.Args[4])
	if err != nil {
		log.Fatal(err)
	}
	changes, err := strconv.Atoi(os.Args[5])
	if err != nil {
		log.Fatal(err)
	}
	ca, err := pki.Open(filepath.Join(os.Args[2], "pki"), time.Now)
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer cancel()
	var failed failures
	go failed.print(ctx)
	var all sync.WaitGroup
	agents := make([]*linktest.Agent, nodes)
	for i := range agents {
		agents[i] = agent(ca, i, failed.note)
	}
	for _, a := range agents {
		all.Go(func() { a.Run(ctx) })
		time.Sleep(joinGap)
	}
	if changes > 0 {
		all.Go(func() { change(ctx, agents, time.Second/time.Duration(changes)) })
	}
	all.Wait()
}

// agent returns the i-th agent, which has its own connection.
func agent(ca *pki.Authority, i int, failed func(error)) *linktest.Agent {
	name := fmt.Sprintf("node-%04d", i)
	identity := ca.Renewing(pki.Identity{
		Name:    name,
		Machine: name,
		Group:   pki.GroupNodes,
		Hosts:   []string{pki.NodeHost(name)},
	})
	return &linktest.Agent{
		Name:    name,
		Cluster: os.Args[3],
		Server:  "https://" + os.Args[1],
		Address: linktest.Address(i),
		Start:   podStart,
		Failed:  failed,
		Mounted: func(cm linktest.ConfigMap, pods int) {
			fmt.Println("mounted", name, cm.Name, cm.Labels["state"], pods, now())
		},
		Client: &http.Client{Transport: transport(identity)},
	}
}

// http2Variable is an environment variable that makes the agents speak HTTP/2 instead of their own protocol. Servers
// answer both in the same way. node/link/calls/DESIGN.md compares their costs.
const http2Variable = "FLEETLOAD_HTTP2"

// transport returns a new transport for one agent, so that each agent has its own connection.
func transport(identity *pki.Renewing) http.RoundTripper {
	if os.Getenv(http2Variable) == "" {
		return link.NewTransport(identity.ToServers)
	}
	return &http.Transport{
		TLSClientConfig:   identity.ToServers(),
		ForceAttemptHTTP2: true,
		HTTP2:             &http.HTTP2Config{SendPingTimeout: silence, PingTimeout: silence},
	}
}

// change makes a random Pod not Ready at each tick.
func change(ctx context.Context, agents []*linktest.Agent, every time.Duration) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		a := agents[rand.N(len(agents))]
		if ready := a.ReadyPods(); len(ready) > 0 {
			uid := ready[rand.N(len(ready))]
			a.SetNotReady(uid, now())
			time.AfterFunc(unready, func() { a.SetReady(uid, now()) })
		}
	}
}

func now() string { return strconv.FormatInt(time.Now().UnixNano(), 10) }

// failures counts failed calls. print logs the count and the newest error once a second, if there are new ones.
type failures struct {
	count  atomic.Int64
	newest atomic.Pointer[error]
}

func (f *failures) note(err error) {
	f.newest.Store(&err)
	f.count.Add(1)
}

func (f *failures) print(ctx context.Context) {
	for before := int64(0); ctx.Err() == nil; time.Sleep(time.Second) {
		if n := f.count.Load(); n > before {
			log.Printf("%d calls failed so far, the newest: %v", n, *f.newest.Load())
			before = n
		}
	}
}
