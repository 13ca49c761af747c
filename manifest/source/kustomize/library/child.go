package library

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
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
	p, err := child.Start(ctx, program, Job, child.Limits{Time: MaxTime, Memory: maxMemory})
	if err != nil {
		return nil, err
	}
	defer p.Close()
	if err := p.Send(task); err != nil {
		return nil, err
	}
	var got response
	if err := p.Receive(&got); err != nil {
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

// Serve is the child's side of BuildInChild: it runs one task.
func Serve(from *json.Decoder, to *json.Encoder) (err error) {
	var task Task
	if err := from.Decode(&task); err != nil {
		return fmt.Errorf("read the build task: %w", err)
	}
	var result response
	if result.Objects, err = Build(task); err != nil {
		result.Error = err.Error()
		result.Slow, _ = errors.AsType[*SlowError](err)
	}
	return to.Encode(result)
}
