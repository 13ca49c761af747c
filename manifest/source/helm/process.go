package helm

import (
	"cmp"
	"context"
	"maps"
	"time"
	"weak"

	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm/job"
)

const (
	// MaxTime is the CPU time for one rendering. Large charts take about a second.
	MaxTime = 12 * time.Second
	// reuseTime is how long a process may have worked and still take a release. It is added to the process's limit.
	reuseTime = 3 * time.Second
	maxMemory = 1 << 30
)

// process is a child process that outlives the context of the release that has started it.
type process struct {
	*child.Process
	kill context.CancelFunc
	used time.Duration // an upper bound of its CPU time
}

func (p *process) close() {
	p.kill()
	p.Close()
}

// Close ends the idle child processes. The Source stays usable.
func (s *Source) Close() {
	s.mu.Lock()
	idle := s.idle
	s.idle = nil
	maps.DeleteFunc(s.responses, func(_ string, r weak.Pointer[job.Response]) bool { return r.Value() == nil })
	s.mu.Unlock()
	for _, p := range idle {
		p.close()
	}
}

// Renders returns how often a release was sent to a child process.
func (s *Source) Renders() int64 { return s.renders.Load() }

// render returns the response to a request, which key identifies. Its errors are those of package child.
func (s *Source) render(ctx context.Context, program, key string, request *job.Request) (*job.Response, error) {
	s.mu.Lock()
	response := s.responses[key].Value()
	s.mu.Unlock()
	if response != nil {
		return response, nil
	}
	p, err := s.take(ctx, program)
	if err != nil {
		return nil, err
	}
	p.ChargeTo(ctx) // another load may have started it
	s.renders.Add(1)
	start := time.Now()
	stop := context.AfterFunc(ctx, p.kill)
	response = new(job.Response)
	if err = p.Send(request); err == nil {
		err = p.Receive(response)
	}
	p.used += time.Since(start)
	if !stop() || err != nil || p.used > reuseTime {
		p.close()
		p = nil
	}
	if err != nil {
		return nil, err
	}
	s.keep(p, key, response)
	return response, nil
}

// take returns an idle process, or starts one.
func (s *Source) take(ctx context.Context, program string) (*process, error) {
	s.mu.Lock()
	if last := len(s.idle) - 1; last >= 0 {
		defer s.mu.Unlock()
		p := s.idle[last]
		s.idle = s.idle[:last]
		return p, nil
	}
	s.mu.Unlock()
	ctx, kill := context.WithCancel(context.WithoutCancel(ctx))
	limits := child.Limits{Time: cmp.Or(s.maxTime, MaxTime+reuseTime), Memory: maxMemory}
	started, err := child.Start(ctx, cmp.Or(program, child.Self), job.Name, limits)
	if err != nil {
		kill()
		return nil, err
	}
	return &process{Process: started, kill: kill}, nil
}

// keep records a response, and the process if it is not nil.
func (s *Source) keep(p *process, key string, response *job.Response) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p != nil {
		s.idle = append(s.idle, p)
	}
	if s.responses == nil {
		s.responses = map[string]weak.Pointer[job.Response]{}
	}
	s.responses[key] = weak.Make(response)
}
