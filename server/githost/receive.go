package githost

import (
	"bufio"
	"bytes"
	"context"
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
	// sendWithin bounds how long a client takes to send a push.
	sendWithin = 10 * time.Minute
	// maxIgnored bounds how much of an oversized push is read and discarded. Git shows no response until it has sent
	// everything.
	maxIgnored = 4 << 30
	// maxMoves bounds how many references a push changes.
	maxMoves = 10_000
	// optionWait is the push option (`git push -o wait`) that shows progress until the commit is running.
	optionWait = "wait"
)

// push is a parsed push request.
type push struct {
	moves   []move
	can     []string // the client's capabilities
	options []string // from `git push -o`
}

// move is a change of one reference.
type move struct {
	origin.Move
	refused string // why the change is refused; "" if it is accepted
}

// receive answers a push.
func (h *Host) receive(w http.ResponseWriter, r *http.Request, by join.Holder) error {
	control := http.NewResponseController(w)
	in := bufio.NewReader(r.Body)
	_ = control.SetReadDeadline(time.Now().Add(sendWithin)) // all of Go's HTTP servers support this
	p, err := readPush(in)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return err
	}
	w.Header().Set("Content-Type", "application/x-"+receivePack+"-result")
	if len(p.moves) == 0 {
		return nil // before a large push, Git sends an empty request to check its credentials
	}
	out := newTerminal(w, control.Flush, p.can)
	deployed, err := h.readAndTake(r.Context(), p, in, out)
	if err != nil {
		p.refuse(explain(err))
	}
	_ = control.SetReadDeadline(time.Time{})
	h.log(p, by)
	if err := out.report(p.moves); err != nil {
		return err
	}
	if !deployed.New.IsZero() && slices.Contains(p.options, optionWait) {
		h.wait(r.Context(), deployed, out)
	}
	return out.end()
}

// readAndTake reads the pack of a push and applies the acceptable moves: see take.
func (h *Host) readAndTake(ctx context.Context, p *push, in io.Reader, out *terminal) (origin.Move, error) {
	if err := h.pushes.Acquire(ctx, 1); err != nil {
		return origin.Move{}, err
	}
	defer h.pushes.Release(1)
	pack, err := readPack(in)
	if err != nil {
		return origin.Move{}, err
	}
	return h.take(ctx, p, pack, out)
}

// refuse refuses every move that has not been refused yet.
func (p *push) refuse(why string) {
	for i := range p.moves {
		if p.moves[i].refused == "" {
			p.moves[i].refused = why
		}
	}
}

// accepted returns the moves that are not refused.
func (p *push) accepted() (moves []origin.Move) {
	for _, m := range p.moves {
		if m.refused == "" {
			moves = append(moves, m.Move)
		}
	}
	return moves
}

// log records who has changed what.
func (h *Host) log(p *push, by join.Holder) {
	for _, m := range p.moves {
		log := h.Log.With("ref", m.Name, "new", m.New.String(), "token", by.Token, "for", by.Name)
		if m.refused != "" {
			log.Info("push refused", "why", m.refused)
			continue
		}
		log.Info("push taken")
	}
}

// readPush parses the commands and options of a push. It leaves the pack unread.
func readPush(in io.Reader) (*push, error) {
	p, lines := &push{}, pktline.NewScanner(in)
	for lines.Scan() && len(lines.Bytes()) > 0 {
		line, can, _ := strings.Cut(strings.TrimSuffix(string(lines.Bytes()), "\n"), "\x00")
		p.can = append(p.can, strings.Fields(can)...)
		if strings.HasPrefix(line, "shallow ") {
			continue // missing history is detected from the commits themselves
		}
		fields := strings.SplitN(line, " ", 3)
		if len(fields) < 3 || !plumbing.IsHash(fields[0]) || !plumbing.IsHash(fields[1]) {
			return nil, fmt.Errorf("%q is not a reference update", line)
		}
		if len(p.moves) == maxMoves {
			return nil, fmt.Errorf("a push may change %d references, and this one changes more", maxMoves)
		}
		p.moves = append(p.moves, move{Move: origin.Move{
			Name: plumbing.ReferenceName(fields[2]),
			Old:  plumbing.NewHash(fields[0]),
			New:  plumbing.NewHash(fields[1]),
		}})
	}
	if slices.Contains(p.can, "push-options") {
		for lines.Scan() && len(lines.Bytes()) > 0 {
			p.options = append(p.options, strings.TrimSuffix(string(lines.Bytes()), "\n"))
		}
	}
	return p, lines.Err()
}

// readPack reads the rest of the request: a pack, or nothing if references are only deleted.
func readPack(in io.Reader) ([]byte, error) {
	var pack bytes.Buffer
	if _, err := io.Copy(&pack, io.LimitReader(in, origin.MaxBytes+1)); err != nil {
		return nil, fmt.Errorf("the push did not arrive whole: %w", err)
	}
	if pack.Len() <= origin.MaxBytes {
		return pack.Bytes(), nil
	}
	_, _ = io.Copy(io.Discard, io.LimitReader(in, maxIgnored))
	return nil, origin.ErrFull
}
