package state

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

const (
	// maxBatch and maxEntry limit one entry, in transactions and in bytes. 512 KiB is raft.SuggestedMaxDataSize. A
	// batch of 256 typical transactions fills half of that.
	maxBatch = 256
	maxEntry = 512 << 10
	// maxDecodedEntry limits how much memory a corrupt entry can make us allocate. It leaves room for the largest entry
	// and the framing of its transactions.
	maxDecodedEntry = 2 * maxEntry
	// maxStaged limits the memory that one large transaction takes on every server.
	maxStaged = 256 << 20
)

// Log is the interface that the store needs from the replicated log.
type Log interface {
	// Append writes an entry, waits until this server has applied it, and returns the result of Apply. ErrNotLeader
	// means that the entry was not written. ErrOutcomeUnknown means that it may have been written. Retrying is safe,
	// because every operation carries its precondition.
	Append(ctx context.Context, entry []byte) ([]error, error)
}

// queue holds the transactions that are waiting for the next entry. While one entry is being written, new transactions
// gather for the next: this is group commit without a timer. Each caller waits for its own transaction, so the number
// of callers bounds the queue.
type queue struct {
	mu        sync.Mutex
	accepting bool
	opened    chan struct{} // closed while this server is the leader
	waiting   []*submission
	wake      chan struct{} // capacity 1: a token, not a queue
}

type submission struct {
	txn  []byte
	done chan error // capacity 1
}

func newQueue() queue { return queue{opened: make(chan struct{}), wake: make(chan struct{}, 1)} }

// submit passes an encoded transaction to Commit and waits for the result.
func (s *Store) submit(ctx context.Context, txn []byte) error {
	if len(txn) > maxStaged {
		return fmt.Errorf("%w: transaction of %d MiB, the limit is %d", ErrTooLarge, len(txn)>>20, maxStaged>>20)
	}
	sub := &submission{txn: txn, done: make(chan error, 1)}
	if !s.queue.push(sub) {
		return ErrNotLeader
	}
	select {
	case err := <-sub.done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrOutcomeUnknown, context.Cause(ctx))
	}
}

func (q *queue) push(sub *submission) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.accepting {
		return false
	}
	q.waiting = append(q.waiting, sub)
	wakeup.Send(q.wake)
	return true
}

// take removes the transactions for the next entry: as many as fit, but at least one. A transaction larger than an
// entry is taken alone.
func (q *queue) take() []*submission {
	q.mu.Lock()
	defer q.mu.Unlock()
	size, n := 0, 0
	for n < len(q.waiting) && n < maxBatch {
		size += len(q.waiting[n].txn)
		if n > 0 && size > maxEntry {
			break
		}
		n++
	}
	taken := q.waiting[:n:n]
	q.waiting = q.waiting[n:]
	if len(q.waiting) == 0 {
		q.waiting = nil // Frees the array, which still refers to every transaction that it held.
	}
	return taken
}

func (q *queue) open() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.accepting = true
	close(q.opened)
}

// close rejects new transactions and fails the waiting ones, so that no caller waits for a term that has ended.
func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.accepting = false
	q.opened = make(chan struct{})
	for _, sub := range q.waiting {
		sub.done <- ErrNotLeader
	}
	q.waiting = nil
}

// WaitForLeadership waits until this server accepts writes, that is, until Commit is running.
func (s *Store) WaitForLeadership(ctx context.Context) error {
	s.queue.mu.Lock()
	opened := s.queue.opened
	s.queue.mu.Unlock()
	select {
	case <-opened:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// IsLeader reports whether this server accepts writes now.
func (s *Store) IsLeader() bool {
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	return s.queue.accepting
}

// QueueLen returns the number of transactions that are waiting for the next entry.
func (s *Store) QueueLen() int {
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	return len(s.queue.waiting)
}

// Commit writes the transactions of Update to log until ctx is done or log fails. This server accepts writes only while
// Commit runs. There must be only one Commit at a time. It keeps only one entry in flight. An entry holds up to 256
// transactions, so a second entry in flight would gain nothing and could reorder writes.
func (s *Store) Commit(ctx context.Context, log Log) error {
	// The first entry of a term drops parts that an earlier leader staged but never flipped.
	if _, err := log.Append(ctx, s.entryVersion().encode(typeTerm, nil)); err != nil {
		return fmt.Errorf("begin term: %w", err)
	}
	s.queue.open()
	defer s.queue.close()
	for {
		batch := s.queue.take()
		if len(batch) == 0 {
			select {
			case <-s.queue.wake:
				continue
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
		if err := s.appendBatch(ctx, log, batch); err != nil {
			return fmt.Errorf("append to the log: %w", err)
		}
	}
}

// entryVersion returns the newest entry version that all servers can read.
func (s *Store) entryVersion() entryVersion {
	if s.schema.clusterLevel(s.View()) < compressionLevel {
		return uncompressed
	}
	return compressed
}

// appendBatch appends one batch and sends each caller the result of its transaction.
func (s *Store) appendBatch(ctx context.Context, log Log, batch []*submission) error {
	var errs []error
	var err error
	if len(batch) == 1 && len(batch[0].txn) > maxEntry {
		errs, err = s.appendStaged(ctx, log, batch[0].txn)
	} else {
		txns := make([][]byte, len(batch))
		for i, sub := range batch {
			txns[i] = sub.txn
		}
		errs, err = log.Append(ctx, encodeBatch(s.entryVersion(), txns))
	}
	if err == nil && len(errs) != len(batch) {
		err = fmt.Errorf("%w: %d results for %d transactions", ErrOutcomeUnknown, len(errs), len(batch))
	}
	for i, sub := range batch {
		if err != nil {
			sub.done <- asAppendError(err)
		} else {
			sub.done <- errs[i]
		}
	}
	return err
}

// appendStaged appends a transaction that is larger than an entry. It first appends the parts, which change nothing. It
// then appends a flip entry, which applies all parts atomically or fails.
func (s *Store) appendStaged(ctx context.Context, log Log, txn []byte) ([]error, error) {
	id := s.View().Index + 1 // Unique, because staging appends at least one entry before the next id is chosen.
	var results []error
	for entry := range stagedEntries(s.entryVersion(), id, txn, maxEntry) {
		var err error
		if results, err = log.Append(ctx, entry); err != nil {
			return nil, err
		}
	}
	return results, nil
}

// stagedEntries yields the entries for a large transaction: parts of at most size bytes, then their flip.
func stagedEntries(v entryVersion, id uint64, txn []byte, size int) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		count := uint64(0)
		body := make([]byte, 0, size+3*binary.MaxVarintLen64) // reused, because encode copies it
		for piece := range slices.Chunk(txn, size) {
			body = binary.AppendUvarint(body[:0], id)
			body = binary.AppendUvarint(body, count)
			body = binary.AppendUvarint(body, uint64(len(piece)))
			if !yield(v.encode(typePart, append(body, piece...))) {
				return
			}
			count++
		}
		sum := sha256.Sum256(txn)
		body = binary.AppendUvarint(binary.AppendUvarint(body[:0], id), count)
		yield(v.encode(typeFlip, append(binary.AppendUvarint(body, uint64(len(sum))), sum[:]...)))
	}
}

// asAppendError returns the error for callers when the log failed. Unless the error is ErrNotLeader, the transaction
// may have been written.
func asAppendError(err error) error {
	if errors.Is(err, ErrNotLeader) || errors.Is(err, ErrOutcomeUnknown) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
}
