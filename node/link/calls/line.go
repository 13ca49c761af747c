package calls

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"
)

const (
	// silence is how long a server may send nothing before the client asks for a sign of life, and how long the client
	// then waits for it.
	silence = 5 * time.Second
	// maxAnswer bounds the size of an answer.
	maxAnswer = 256 << 20
)

var (
	// errNotAsked means that the connection had ended before the request was sent, so it can safely be sent again.
	errNotAsked = errors.New("the connection has ended")
	errSilent   = fmt.Errorf("the server gave no sign of life for %s", 2*silence)
	errTooLarge = fmt.Errorf("the server answers with more than %d MiB", maxAnswer>>20)
)

// line is a client's connection to a server.
type line struct {
	made    chan struct{} // closed when conn is set, or the connection has failed
	writing sync.Mutex    // held while a frame is written

	mu      sync.Mutex
	conn    net.Conn              // nil if connecting failed; set once; guarded by mu until made is closed
	waiting map[uint32]chan reply // channels for the answers, by call; guarded by mu
	calls   uint32                // number of calls so far; guarded by mu
	retired bool                  // no further calls are accepted; guarded by mu
	err     error                 // why the connection has ended; guarded by mu
}

// reply is an answer, or the reason why there is none.
type reply struct {
	status int
	body   []byte
	err    error
}

func newLine() *line { return &line{made: make(chan struct{}), waiting: map[uint32]chan reply{}} }

// run connects to the server and delivers answers until the connection ends.
func (l *line) run(dial func() (net.Conn, error)) {
	conn, err := dial()
	if err != nil {
		l.failAll(err)
		close(l.made)
		return
	}
	l.mu.Lock()
	l.conn = conn
	l.closeIfUnused()
	l.mu.Unlock()
	close(l.made)
	defer conn.Close()
	l.failAll(l.read())
}

// failAll ends all waiting calls with an error.
func (l *line) failAll(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.err, l.retired = err, true
	for _, answer := range l.waiting {
		select {
		case answer <- reply{err: err}:
		default: // the answer has already arrived
		}
	}
}

// read delivers answers until the connection ends, and returns the reason.
func (l *line) read() error {
	begun := map[uint32][]byte{} // incomplete answers, by call
	for {
		h, err := readHead(l)
		if err != nil {
			return err
		}
		if len(begun[h.call])+int(h.size) > maxAnswer {
			return errTooLarge
		}
		body, err := read(l, begun[h.call], int(h.size))
		if err != nil {
			return err
		}
		if h.flags&more != 0 {
			begun[h.call] = body
			continue
		}
		delete(begun, h.call)
		l.answered(h, body)
	}
}

// Read implements io.Reader. If nothing arrives for a while, it asks the server for a sign of life.
func (l *line) Read(into []byte) (int, error) {
	for asked := false; ; asked = true {
		if err := l.conn.SetReadDeadline(time.Now().Add(silence)); err != nil {
			return 0, err
		}
		n, err := l.conn.Read(into)
		if n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		if asked {
			return 0, errSilent
		}
		if err := l.write(head{}, nil); err != nil {
			return 0, err
		}
	}
}

// answered delivers a complete answer.
func (l *line) answered(h head, body []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.retired = l.retired || h.flags&closing != 0
	if answer := l.waiting[h.call]; answer != nil {
		answer <- reply{status: int(h.status), body: body}
	}
}

func (l *line) write(h head, payload []byte) error {
	l.writing.Lock()
	defer l.writing.Unlock()
	return write(l.conn, h, payload)
}

func (l *line) takesCalls() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.retired
}

// ask sends a request and waits for its answer.
func (l *line) ask(ctx context.Context, payload []byte) (reply, error) {
	select {
	case <-l.made:
	case <-ctx.Done():
		return reply{}, context.Cause(ctx)
	}
	call, answer, err := l.begin()
	if err != nil {
		return reply{}, err
	}
	defer l.end(call)
	if err := l.write(head{call: call}, payload); err != nil {
		return reply{}, err
	}
	select {
	case got := <-answer:
		return got, got.err
	case <-ctx.Done():
		return reply{}, context.Cause(ctx)
	}
}

// begin registers a new call and returns its number and the channel for its answer.
func (l *line) begin() (uint32, <-chan reply, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.conn == nil:
		return 0, nil, l.err
	case l.retired:
		return 0, nil, fmt.Errorf("%w: %w", errNotAsked, l.err)
	}
	l.calls++
	answer := make(chan reply, 1)
	l.waiting[l.calls] = answer
	return l.calls, answer, nil
}

// end removes a call that was answered or given up.
func (l *line) end(call uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.waiting, call)
	l.closeIfUnused()
}

// endIfIdle closes the connection if no call waits for an answer.
func (l *line) endIfIdle() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.retired = l.retired || len(l.waiting) == 0
	l.closeIfUnused()
}

// closeIfUnused closes a retired connection after its last call. The caller holds mu.
func (l *line) closeIfUnused() {
	if l.retired && l.conn != nil && len(l.waiting) == 0 {
		l.conn.Close()
	}
}
