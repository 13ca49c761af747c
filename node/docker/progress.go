package docker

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
	// pullSilence is how long a pull may receive nothing from the network. The pull as a whole has no time limit,
	// because a large image takes long.
	pullSilence = 2 * time.Minute
	// unpackSilence is how long a pull may make no visible progress after the download. Many engines report nothing
	// while they unpack a layer, which takes minutes if the layer is large or the disk is slow.
	unpackSilence = time.Hour
)

// progress is a message that the engine sends during a long operation.
type progress struct {
	ID             string // of the layer
	Status         string // what the engine does with the layer
	ProgressDetail struct {
		Current int64
		Units   string // of Current; empty for bytes
	}
	Error       string // deprecated by the engine in favour of ErrorDetail
	ErrorDetail struct{ Message string }
}

// streamError reads the messages of a long operation to the end, calls note for each, and returns the error that the
// engine reports in one of them.
func streamError(messages io.Reader, note func(progress)) error {
	decoder := json.NewDecoder(messages)
	for {
		var message progress
		switch err := decoder.Decode(&message); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("read the engine's progress: %w", err)
		}
		if failed := cmp.Or(message.ErrorDetail.Message, message.Error); failed != "" {
			return errors.New(failed)
		}
		note(message)
	}
}

// pullWatch cancels a pull that makes no progress.
type pullWatch struct {
	timer  *time.Timer
	layers map[string]progress // the last message about each layer, by its ID
}

// watchPull calls giveUp when a pull has made no progress for too long. The caller must stop the timer.
func watchPull(giveUp func(error)) *pullWatch {
	w := &pullWatch{layers: map[string]progress{}}
	w.timer = time.AfterFunc(pullSilence, func() { giveUp(errors.New("no progress for " + pullSilence.String())) })
	return w
}

// note extends the time limit if a message shows progress. Some engines repeat a download's byte count, or the seconds
// spent unpacking, ten times a second. Neither is progress.
func (w *pullWatch) note(p progress) {
	if p.ProgressDetail.Units == "s" {
		p.ProgressDetail.Current = 0
	}
	if w.layers[p.ID] == p {
		return
	}
	w.layers[p.ID] = p
	w.timer.Reset(w.patience())
}

// patience returns how long to wait for the next progress: a short time while layers are still to be downloaded, and a
// long one while the engine unpacks them, during which it may report nothing.
func (w *pullWatch) patience() time.Duration {
	for _, layer := range w.layers {
		for _, awaited := range []string{"Pulling fs layer", "Waiting", "Downloading", "Retrying"} {
			if strings.HasPrefix(layer.Status, awaited) {
				return pullSilence
			}
		}
	}
	return unpackSilence
}
