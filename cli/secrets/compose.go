package secrets

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/sops"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// warnAboutVariables points out the encrypted values of a Compose project's env file that activation would refuse.
// Neither lint nor plan can see them.
func (w *Workspace) warnAboutVariables(path string, plain, encrypted []byte) {
	isBeside := func(name string) bool { return exists(filepath.Join(filepath.Dir(path), name)) }
	file, err := sops.Parse(path, encrypted)
	if err != nil || file.Format != sops.Dotenv || !slices.ContainsFunc(project.FileNames, isBeside) {
		return
	}
	for line := range strings.Lines(string(plain)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		isEncrypted := slices.ContainsFunc(file.Values, func(v sops.Value) bool { return v.Path[0] == name })
		if _, err := project.ParseDecrypted(value); err != nil && isEncrypted {
			w.printf("Warning: %s in %s: %v.", name, display(path), err)
		}
	}
}
