package servertest

import (
	"bytes"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli"
	"github.com/mainstay-cluster/mainstay/cli/command"
)

// RunCLI returns the exit code of a command, and all that it prints.
func RunCLI(t *testing.T, kubeconfig, line string) (code int, text string) {
	var out LockedBuffer
	root := &cobra.Command{Use: "mainstay"}
	root.AddCommand(cli.Commands()...)
	command.AddConfigFlag(root)
	root.SetOut(&out)
	root.SetErr(&out)
	code = command.Execute(t.Context(), root, append(strings.Fields(line), "--kubeconfig", kubeconfig))
	return code, out.Drain()
}

// ExpectTexts fails the test for each text that got lacks.
func ExpectTexts(t *testing.T, what, got string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(got, text) {
			t.Errorf("%s lacks %q:\n%s", what, text, got)
		}
	}
}

// LockedBuffer is a buffer that is safe for concurrent use.
type LockedBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer // guarded by mu
}

// Write implements io.Writer.
func (b *LockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

// Drain returns what was written since the last call.
func (b *LockedBuffer) Drain() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer b.text.Reset()
	return b.text.String()
}
