package command

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestHelpFitsTheTerminal(t *testing.T) {
	text := `Waits until the cluster has taken in a commit and everything in it
runs. Exits with

  0  it converged: all it declares runs
  2  --timeout passed

Usage:
  mainstay wait [--commit COMMIT] [flags]

Flags:
      --commit COMMIT   a hash or the beginning of one (default HEAD)
  -h, --help            help for wait
`
	for width, want := range map[int]string{
		200: `Waits until the cluster has taken in a commit and everything in it runs. Exits with

  0  it converged: all it declares runs
  2  --timeout passed

Usage:
  mainstay wait [--commit COMMIT] [flags]

Flags:
      --commit COMMIT   a hash or the beginning of one (default HEAD)
  -h, --help            help for wait
`,
		50: `Waits until the cluster has taken in a commit and
everything in it runs. Exits with

  0  it converged: all it declares runs
  2  --timeout passed

Usage:
  mainstay wait [--commit COMMIT] [flags]

Flags:
      --commit COMMIT   a hash or the beginning of
                        one (default HEAD)
  -h, --help            help for wait
`,
		30: `Waits until the cluster has
taken in a commit and
everything in it runs. Exits
with

  0  it converged: all it
     declares runs
  2  --timeout passed

Usage:
  mainstay wait [--commit
  COMMIT] [flags]

Flags:
      --commit COMMIT
          a hash or the
          beginning of one
          (default HEAD)
  -h, --help
      help for wait
`,
	} {
		if diff := cmp.Diff(want, wrapHelpText(text, width)); diff != "" {
			t.Errorf("%d columns (-want +got):\n%s", width, diff)
		}
	}
}
