package feed

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/node/router"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// tend supervises the router processes until ctx ends.
func (f *Feed) tend(ctx context.Context) error {
	regular := time.NewTicker(checkEvery)
	defer regular.Stop()
	failed := ""
	for {
		select {
		case <-f.wake:
		case <-regular.C:
		case <-ctx.Done():
			return nil
		}
		err := f.tendOnce(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil && err.Error() != failed {
			f.Log.Error("cannot manage this node's HTTP router; trying again",
				"err", err, "again", checkEvery)
			failed = err.Error()
		} else if err == nil {
			failed = ""
		}
	}
}

func (f *Feed) tendOnce(ctx context.Context) error {
	numbers, err := router.Numbers(f.Dir) // list sockets first, or a new router's socket could look stale
	if err != nil {
		return fmt.Errorf("look for HTTP routers: %w", err)
	}
	present, err := f.Processes.Routers(ctx)
	if err != nil {
		return fmt.Errorf("look for HTTP routers: %w", err)
	}
	for _, number := range numbers {
		if !slices.ContainsFunc(present, func(p runtime.Router) bool { return p.Number == number }) {
			router.Forget(f.Dir, number)
		}
	}
	f.mu.Lock()
	known := f.known
	serves := f.serves
	states := f.states
	f.mu.Unlock()
	if !known || !serves && len(present) == 0 { // leave running routers alone until the first Apply
		return nil
	}
	if err := f.noteTaken(ctx); err != nil {
		return fmt.Errorf("look for host ports: %w", err)
	}
	program, err := f.Processes.Program()
	if err != nil {
		return fmt.Errorf("copy this program for the HTTP router: %w", err)
	}
	start, remove := next(present, states, program, serves)
	for _, number := range remove {
		if err := f.Processes.RemoveRouter(ctx, number); err != nil {
			return fmt.Errorf("remove HTTP router %d: %w", number, err)
		}
		f.Log.Info("an HTTP router has ended", "number", number)
	}
	if start == 0 {
		return nil
	}
	f.Log.Info("starting an HTTP router", "number", start, "program", program)
	if err := f.Processes.StartRouter(ctx, start); err != nil {
		return fmt.Errorf("start an HTTP router: %w", err)
	}
	f.await(ctx, start)
	return nil
}

// noteTaken records which ports of Hosts are occupied by host ports of Pods on this node.
func (f *Feed) noteTaken(ctx context.Context) error {
	pods, err := f.Processes.HostPorts(ctx)
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.taken = nil
	for _, host := range f.picture.hosts {
		if pod := pods[host.Port]; pod != "" {
			f.taken = append(f.taken, fmt.Sprintf("port %d is not served: it is a hostPort of Pod %s", host.Port, pod))
		}
	}
	slices.Sort(f.taken)
	f.taken = slices.Compact(f.taken)
	return nil
}

// await waits until a new router listens, then triggers an update. If that takes too long, a later update reaches the
// router.
func (f *Feed) await(ctx context.Context, number int) {
	const again = 10 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, checkEvery)
	defer cancel()
	client := router.NewClient(f.Dir, number)
	defer client.Close()
	for {
		if _, err := client.Status(ctx); err == nil {
			nudge(f.news)
			return
		}
		select {
		case <-time.After(again):
		case <-ctx.Done():
			return
		}
	}
}

// next returns the number of the router to start (0 for none) and the numbers of the routers to remove. A router that
// runs another version of the program is replaced by a new one, and removed when its last connection has ended.
func next(present []runtime.Router, states []router.Status, program string, serves bool) (start int, remove []int) {
	newest := runtime.Router{}
	for _, p := range present {
		if p.Number > newest.Number {
			newest = p
		}
	}
	for _, p := range present {
		i := slices.IndexFunc(states, func(s router.Status) bool { return s.Number == p.Number })
		done := i >= 0 && states[i].Leaving && states[i].Open == 0
		if !serves || !p.Running || done && p.Number != newest.Number {
			remove = append(remove, p.Number)
		}
	}
	if serves && (!newest.Running || newest.Program != program) {
		start = newest.Number + 1
	}
	return start, remove
}
