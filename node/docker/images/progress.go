package images

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
)

const (
	// pullStallTimeout is how long a pull may receive nothing from the network. The pull as a whole has no time limit,
	// because a large image can take a long time.
	pullStallTimeout = 2 * time.Minute
	// unpackStallTimeout is how long a pull may make no visible progress after the download. Many engines report
	// nothing while they unpack a layer, and unpacking takes minutes if the layer is large or the disk is slow.
	unpackStallTimeout = time.Hour
)

// Progress is a message that the engine sends during a long operation.
type Progress struct {
	ID             string // layer ID
	Status         string // what the engine does with the layer
	ProgressDetail struct {
		Current int64
		Units   string // unit of Current; empty for bytes
	}
	Error       string // deprecated by the engine in favor of ErrorDetail
	ErrorDetail struct{ Message string }
}

// ReadProgress reads the messages of a long operation to the end, calls observe for each, and returns the error that
// the engine reports in one of them.
func ReadProgress(messages io.Reader, observe func(Progress)) error {
	decoder := json.NewDecoder(messages)
	for {
		var message Progress
		switch err := decoder.Decode(&message); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("read the engine's progress: %w", err)
		}
		if errMessage := cmp.Or(message.ErrorDetail.Message, message.Error); errMessage != "" {
			return errors.New(errMessage)
		}
		observe(message)
	}
}

// pullWatchdog cancels a pull that makes no progress.
type pullWatchdog struct {
	timer  *time.Timer
	layers map[string]Progress // the last message about each layer, by its ID
}

// newPullWatchdog calls cancel when a pull has made no progress for too long. The caller must stop the timer.
func newPullWatchdog(cancel func(error)) *pullWatchdog {
	w := &pullWatchdog{layers: map[string]Progress{}}
	stalled := errors.New("no progress for " + pullStallTimeout.String())
	w.timer = time.AfterFunc(pullStallTimeout, func() { cancel(stalled) })
	return w
}

// observe extends the time limit if a message shows progress. Some engines repeat a download's byte count, or the
// seconds spent unpacking, ten times a second. Neither is progress.
func (w *pullWatchdog) observe(p Progress) {
	if p.ProgressDetail.Units == "s" {
		p.ProgressDetail.Current = 0
	}
	if w.layers[p.ID] == p {
		return
	}
	w.layers[p.ID] = p
	w.timer.Reset(w.timeout())
}

// timeout returns how long to wait for the next progress. The timeout is short while any layer is still to be
// downloaded. It is long afterwards, because the engine may report nothing while it unpacks layers.
func (w *pullWatchdog) timeout() time.Duration {
	for _, layer := range w.layers {
		for _, status := range []string{"Pulling fs layer", "Waiting", "Downloading", "Retrying"} {
			if strings.HasPrefix(layer.Status, status) {
				return pullStallTimeout
			}
		}
	}
	return unpackStallTimeout
}
