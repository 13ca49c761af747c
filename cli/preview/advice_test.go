package preview

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestAdviceWorksInTheCurrentDirectory(t *testing.T) {
	dir := t.TempDir()
	root := filepath.Join(dir, "repo")
	if err := os.MkdirAll(filepath.Join(root, "apps", "db.yaml"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ here, root, file, want string }{
		{dir, "repo", "apps/db.yaml", "repo/apps/db.yaml"},
		{root, root, "apps/db.yaml", "apps/db.yaml"},
		{filepath.Join(root, "apps"), root, "apps/db.yaml", "db.yaml"},
		{dir, "repo", "FILE", "FILE"},
	} {
		t.Chdir(tc.here)
		problems := []object.Problem{{Message: "run `mainstay secret encrypt " + tc.file + "`"}}
		adaptAdvice(problems, tc.root)
		if want := "run `mainstay secret encrypt " + tc.want + "`"; problems[0].Message != want {
			t.Errorf("in %s, the advice is %q, want %q", tc.here, problems[0].Message, want)
		}
	}
}
