package secrets

import (
	"fmt"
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
	isForCompose := slices.ContainsFunc(project.FileNames, isBeside) ||
		strings.Contains(string(plain), project.ReadableComment)
	if err != nil || file.Format != sops.Dotenv || !isForCompose {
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
