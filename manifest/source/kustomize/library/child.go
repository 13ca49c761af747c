package library

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/mainstay-cluster/mainstay/manifest/child"
)

// Job is the name under which a child process runs Serve.
const Job = "kustomize"

// MaxTime limits the CPU time of one build. Building 5 000 objects in one part takes half a minute.
const MaxTime = 2 * time.Minute

// maxMemory limits the memory of a build. It is a hundred times the size of the largest allowed input.
const maxMemory = 3 << 30

type response struct {
	Objects [][]byte
	Error   string
	Slow    *SlowError
}

// BuildInChild is like Build but runs program as a child process, because the kustomize library cannot be interrupted.
// It may also return the errors of package child.
func BuildInChild(ctx context.Context, program string, task Task) ([][]byte, error) {
	process := child.Lazy{Program: program, Job: Job, Limits: child.Limits{Time: MaxTime, Memory: maxMemory}}
	var got response
	if err := process.Call(ctx, task, &got); err != nil {
		return nil, err
	}
	if got.Slow != nil {
		return nil, got.Slow
	}
	if got.Error != "" {
		return nil, errors.New(got.Error)
	}
	return got.Objects, nil
}

// Serve is the child's side of BuildInChild.
func Serve(from *json.Decoder, to *json.Encoder) error {
	return child.Respond(from, to, func(task Task) response {
		objects, err := Build(task)
		if err == nil {
			return response{Objects: objects}
		}
		slow, _ := errors.AsType[*SlowError](err)
		return response{Error: err.Error(), Slow: slow}
	})
}
