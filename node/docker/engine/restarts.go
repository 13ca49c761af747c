package engine

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
)

const restartFormat = "_restart_%d_%d_%d"

// Restart is what a container's name says about its last start. The zero value stands for the first start.
type Restart struct {
	Attempt int
	Retries int
	At      time.Time // just before a container's start; for a sandbox, the engine's own time of the start
}

// Suffix returns the part of a container's name that ParseName reads.
func (r Restart) Suffix() string {
	if r.At.IsZero() {
		return ""
	}
	return fmt.Sprintf(restartFormat, r.Attempt, r.Retries, r.At.UnixNano())
}

// ParseName returns the restart in a container's name, and the size suffix after it. ok is false if somebody else has
// chosen the name.
func ParseName(name string, labels map[string]string) (r Restart, size string, ok bool) {
	rest, ok := strings.CutPrefix(name, "/"+NameFromLabels(labels))
	if !ok {
		return Restart{}, "", false
	}
	var nanos int64
	if _, err := fmt.Sscanf(rest, restartFormat, &r.Attempt, &r.Retries, &nanos); err == nil {
		r.At = time.Unix(0, nanos)
	}
	size = strings.TrimPrefix(rest, r.Suffix())
	return r, size, size == "" || strings.HasPrefix(size, ResizedMark)
}

// RecordRestart puts a restart into a container's generated name.
func (e *Client) RecordRestart(ctx context.Context, c *container.InspectResponse, r Restart) error {
	_, size, _ := ParseName(c.Name, c.Config.Labels)
	return e.SetGeneratedName(ctx, c.ID, NameFromLabels(c.Config.Labels)+r.Suffix()+size)
}
