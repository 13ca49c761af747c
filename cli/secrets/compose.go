package secrets

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/sops"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// isForCompose reports whether a file of variables seems to belong to a Compose project.
func isForCompose(path string, plain []byte) bool {
	isBeside := func(name string) bool { return exists(filepath.Join(filepath.Dir(path), name)) }
	return isFromInit(plain) || slices.ContainsFunc(project.FileNames, isBeside)
}

func isFromInit(plain []byte) bool { return strings.Contains(string(plain), project.ReadableComment) }

// checkVariables returns an error for each encrypted value of a project's env file that the cluster would reject.
func checkVariables(path string, plain, encrypted []byte) (errs []error) {
	file, err := sops.Parse(path, encrypted)
	if err != nil || file.Format != sops.Dotenv || !isForCompose(path, plain) {
		return nil
	}
	for line := range strings.Lines(string(plain)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		isEncrypted := slices.ContainsFunc(file.Values, func(v sops.Value) bool { return v.Path[0] == name })
		if _, err := project.ParseDecrypted(value); err != nil && isEncrypted {
			errs = append(errs, fmt.Errorf("%s in %s: %w", name, display(path), err))
		}
	}
	return errs
}

func (w *Workspace) warnAboutVariables(path string, plain, encrypted []byte) {
	for _, err := range checkVariables(path, plain, encrypted) {
		w.printf("Warning: %v.", err)
	}
}

// CreateEnvFile writes a new, encrypted file of variables. All are encrypted, also those that are added later, unless
// project.ReadableComment is above them.
func (w *Workspace) CreateEnvFile(path string, plain []byte) error {
	path = resolve(path)
	if exists(path) {
		return fmt.Errorf("%s already exists", display(path))
	}
	set, err := w.settingsFor(path)
	if err != nil {
		return err
	}
	comment := strings.TrimPrefix(project.ReadableComment, "# ")
	rules := sops.Rules{UnencryptedCommentRegex: `^\s*` + comment + `\s*$`, MACOnlyEncrypted: true}
	text, err := sops.Encrypt(sops.Dotenv, plain, set.recipients, rules)
	if err != nil {
		return inFile(path, err)
	}
	return WriteFiles(map[string][]byte{path: text})
}
