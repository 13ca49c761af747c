package githost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/pktline"

	"github.com/mainstay-cluster/mainstay/gitsync/origin"
	"github.com/mainstay-cluster/mainstay/server/join"
)

const (
	// pushTimeout bounds how long a client takes to send a push.
	pushTimeout = 10 * time.Minute
	// maxDiscardBytes bounds how much of an oversized push is read and discarded. Git shows no response until it has
	// sent everything.
	maxDiscardBytes = 4 << 30
	// maxRefUpdates bounds how many references a push changes.
	maxRefUpdates = 10_000
	// optionWait is the push option (`git push -o wait`) that shows progress until the commit is running.
	optionWait = "wait"
)

// push is a parsed push request.
type push struct {
	updates      []refUpdate
	capabilities []string // the client's capabilities
	options      []string // push options, set with `git push -o`
}

// refUpdate is a change of one reference.
type refUpdate struct {
	origin.RefUpdate
	rejection string // why the change is rejected; "" if it is accepted
}

// serveReceivePack serves a push.
func (h *Host) serveReceivePack(w http.ResponseWriter, r *http.Request, user join.GitUser) error {
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Now().Add(pushTimeout)) // all of Go's HTTP servers support this
	var p *push
	in, err := bodyOf(r)
	if err == nil {
		p, err = readPush(limitRequest(in))
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return err
	}
	w.Header().Set("Content-Type", "application/x-"+receivePack+"-result")
	if len(p.updates) == 0 {
		return nil // before a large push, Git sends an empty request to check its credentials
	}
	out := newTerminal(w, control.Flush, p.capabilities)
	deployed, err := h.readAndApply(r.Context(), p, in, out)
	if errors.Is(err, origin.ErrFull) {
		_, _ = io.Copy(io.Discard, io.LimitReader(r.Body, maxDiscardBytes)) // without decompressing it
	}
	if err != nil {
		p.rejectAll(pushErrorMessage(err))
	}
	_ = control.SetReadDeadline(time.Time{})
	h.logPush(p, user)
	if err := out.report(p.updates); err != nil {
		return err
	}
	if !deployed.New.IsZero() && slices.Contains(p.options, optionWait) {
		h.streamProgress(r.Context(), deployed, out)
	}
	return out.finish()
}

// readAndApply reads the pack of a push and applies the acceptable updates: see applyPush.
func (h *Host) readAndApply(ctx context.Context, p *push, in io.Reader, out *terminal) (origin.RefUpdate, error) {
	if err := h.pushes.Acquire(ctx, 1); err != nil {
		return origin.RefUpdate{}, err
	}
	defer h.pushes.Release(1)
	pack, err := readPack(in)
	if err != nil {
		return origin.RefUpdate{}, err
	}
	return h.applyPush(ctx, p, pack, out)
}

// rejectAll rejects every update that has not been rejected yet.
func (p *push) rejectAll(reason string) {
	for i := range p.updates {
		p.updates[i].rejection = cmp.Or(p.updates[i].rejection, reason)
	}
}

// accepted returns the updates that are not rejected.
func (p *push) accepted() (updates []origin.RefUpdate) {
	for _, u := range p.updates {
		if u.rejection == "" {
			updates = append(updates, u.RefUpdate)
		}
	}
	return updates
}

// logPush logs each reference update and the token that pushed it.
func (h *Host) logPush(p *push, user join.GitUser) {
	for _, u := range p.updates {
		log := h.Log.With("ref", u.Name, "new", u.New.String(), "token", user.Token, "user", user.Name)
		if u.rejection != "" {
			log.Info("push rejected", "reason", u.rejection)
			continue
		}
		log.Info("push accepted")
	}
}

// readPush parses the commands and options of a push. It leaves the pack unread.
func readPush(in io.Reader) (*push, error) {
	p, lines := &push{}, pktline.NewScanner(in)
	for lines.Scan() && len(lines.Bytes()) > 0 {
		line, capabilities, _ := strings.Cut(strings.TrimSuffix(string(lines.Bytes()), "\n"), "\x00")
		p.capabilities = append(p.capabilities, strings.Fields(capabilities)...)
		if strings.HasPrefix(line, "shallow ") {
			continue // missing history is detected from the commits themselves
		}
		fields := strings.SplitN(line, " ", 3)
		if len(fields) < 3 || !plumbing.IsHash(fields[0]) || !plumbing.IsHash(fields[1]) {
			return nil, fmt.Errorf("%q is not a reference update", line)
		}
		if len(p.updates) == maxRefUpdates {
			return nil, fmt.Errorf("a push may update at most %d references", maxRefUpdates)
		}
		p.updates = append(p.updates, refUpdate{RefUpdate: origin.RefUpdate{
			Name: plumbing.ReferenceName(fields[2]),
			Old:  plumbing.NewHash(fields[0]),
			New:  plumbing.NewHash(fields[1]),
		}})
	}
	if slices.Contains(p.capabilities, "push-options") {
		for lines.Scan() && len(lines.Bytes()) > 0 {
			p.options = append(p.options, strings.TrimSuffix(string(lines.Bytes()), "\n"))
		}
	}
	return p, lines.Err()
}

// readPack reads the rest of the request: a pack, or nothing if references are only deleted.
func readPack(in io.Reader) ([]byte, error) {
	pack, err := io.ReadAll(io.LimitReader(in, origin.MaxBytes+1))
	if err != nil {
		return nil, fmt.Errorf("the push is incomplete: %w", err)
	}
	if len(pack) > origin.MaxBytes {
		return nil, origin.ErrFull
	}
	return pack, nil
}
