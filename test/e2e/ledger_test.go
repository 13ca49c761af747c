//go:build integration

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// ledger writes numbers to a database, one in each transaction, and remembers those that were acknowledged.
type ledger struct {
	fleet *fleet
	node  *fleetNode
	psql  string // the client program
	close func() // stops writing

	mu           sync.Mutex
	acked        []string      // guarded by mu
	lastAck      time.Time     // guarded by mu
	longestPause time.Duration // between two acknowledgements; guarded by mu
}

// openLedger writes until the test ends.
func openLedger(t testing.TB, f *fleet, m *fleetNode) *ledger {
	t.Helper()
	return newLedger(t, f, m, nil)
}

// newLedger is like openLedger, for a database that must have some numbers already.
func newLedger(t testing.TB, f *fleet, m *fleetNode, acked []string) *ledger {
	t.Helper()
	t.Cleanup(func() {
		if t.Failed() {
			out, err := f.try("logs", "-l", "app=db", "--tail", "20")
			t.Logf("the database's log: %s %v", out, err)
		}
	})
	l := &ledger{fleet: f, node: m, psql: testhost.PostgresProgram(t, "psql"), acked: acked}
	l.execute(t, "CREATE TABLE IF NOT EXISTS paid (number bigint)")
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	var writer sync.WaitGroup
	writer.Go(func() { l.write(ctx) })
	l.close = func() {
		cancel()
		writer.Wait()
	}
	t.Cleanup(l.close)
	return l
}

// execute repeats an SQL statement until it succeeds, and returns the result's lines.
func (l *ledger) execute(t testing.TB, statement string) (lines []string) {
	t.Helper()
	eventually(t, statement, func() (err error) {
		lines, err = l.query(t.Context(), statement)
		return err
	})
	return lines
}

// query runs an SQL statement and returns the result's lines.
func (l *ledger) query(ctx context.Context, statement string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, patience/6) // connections to a dead machine hang
	defer cancel()
	address := fmt.Sprintf("host=%s port=%s user=postgres connect_timeout=10", l.node.host.IP, databasePort)
	out, err := exec.CommandContext(ctx, l.psql, "-XqAt", "-d", address, "-c", statement).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", statement, err, out)
	}
	return strings.Fields(string(out)), nil
}

func (l *ledger) write(ctx context.Context) {
	for number := time.Now().UnixMicro(); ctx.Err() == nil; number++ { // no earlier ledger has used these numbers
		time.Sleep(50 * time.Millisecond) // each write starts two processes, and parallel tests need the CPU
		if _, err := l.query(ctx, fmt.Sprintf("INSERT INTO paid VALUES (%d)", number)); err != nil {
			continue // the database is down
		}
		l.mu.Lock()
		l.acked = append(l.acked, fmt.Sprint(number))
		l.longestPause = max(l.longestPause, time.Since(l.lastAck))
		l.lastAck = time.Now()
		l.mu.Unlock()
	}
}

// takeLongestPause returns the longest time without an acknowledgement since the last call.
func (l *ledger) takeLongestPause() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	longest := l.longestPause
	l.longestPause = 0
	return longest
}

func (l *ledger) acknowledged() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.acked[:len(l.acked):len(l.acked)]
}

// checkComplete waits until the database has acknowledged another transaction, and fails the test if an earlier one is
// missing.
func (l *ledger) checkComplete(t testing.TB) {
	t.Helper()
	before := l.acknowledged()
	eventually(t, "the database acknowledges transactions", func() error {
		if len(l.acknowledged()) <= len(before) {
			return errors.New("none yet")
		}
		return nil
	})
	found := map[string]bool{}
	for _, number := range l.execute(t, "SELECT number FROM paid") {
		found[number] = true
	}
	missing := 0
	for _, number := range before {
		if !found[number] {
			missing++
		}
	}
	if missing > 0 {
		t.Errorf("P13: %d of %d acknowledged transactions are missing", missing, len(before))
	}
}
