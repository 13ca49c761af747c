package secrets

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/sops"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// newSopsConfig is the initial .sops.yaml. Its two rules make sops encrypt the same values as Mainstay.
const newSopsConfig = `# The public keys for which "mainstay secret" and sops encrypt.
# After you have changed them, run "mainstay secret rekey".
creation_rules:
- path_regex: \.ya?ml$
  encrypted_regex: ` + secretFields + `
  age: &recipients
  - %s
- age: *recipients
`

const serverAdvice = `
Give the key to every server before you push files that are encrypted for it:
  mainstay up --key-file %s …
"mainstay server" has the same flag. $MAINSTAY_KEY_FILE or the systemd credential %s also works.`

const existingKeyAdvice = `
No age key was created, because the repository already has one, which decrypts the cluster key:
  %s
Keep its private key in a password manager, and give it to every server:
  mainstay up --key-file FILE …
To export Flux's key, see docs/guides/secrets.md. To create another age key, run this command again.`

// CreateKey creates a key and writes it to file, or prints it if file is "". It records the public key in the current
// repository, unless that already has one. If the repository has one and lacks only the cluster key, it creates just
// that.
func (w *Workspace) CreateKey(file string) error {
	here := resolve(".")
	cluster, err := w.clusterDir(here)
	// An additional key for a shared .sops.yaml belongs to no single cluster.
	isShared := errors.Is(err, errSeveralClusters) && findUpward(here, sopsConfigFile) != "" && w.allHaveKeys(here)
	if err != nil && !isShared {
		return err
	}
	if cluster != "" && lacksClusterKey(cluster) {
		if set, err := w.settingsFor(clusterKeyPath(cluster)); err == nil {
			return w.keepAgeKey(cluster, set.recipients)
		}
	}
	return w.createAgeKey(cluster, file)
}

// keepAgeKey creates the cluster key for the public keys that the repository already names.
func (w *Workspace) keepAgeKey(cluster string, recipients []string) error {
	if err := w.writeClusterKey(clusterKeyPath(cluster)); err != nil {
		return err
	}
	w.printf(existingKeyAdvice, strings.Join(recipients, "\n  "))
	return nil
}

func (w *Workspace) createAgeKey(cluster, file string) error {
	text, public, err := generateKey()
	if err != nil {
		return err
	}
	shown := "FILE"
	if file == "" {
		err = w.printKey(text)
	} else {
		shown, err = resolve(file), w.writeKey(resolve(file), text)
	}
	if err != nil {
		return err
	}
	w.printf("Public key: %s", public)
	other := findEncryptedFile(cluster)
	isRecorded, err := w.recordPublicKey(cluster, public)
	if err != nil {
		w.printf("Warning: the public key was not recorded: %v", err) // not an error: the key was created
	}
	w.printf("\nKeep a copy of the key in a password manager, never in Git. Nobody can recover it.")
	switch {
	case !isRecorded:
		w.printf("This key decrypts nothing yet, so keep any key that you use now.")
	case other != "":
		w.printf("%s is encrypted for another key. Keep that one too, and append it to the key file.", display(other))
	default:
		w.printf("The repository and this key are all you need to rebuild the cluster.")
	}
	w.printf(serverAdvice, shown, agekey.Credential)
	return nil
}

// findEncryptedFile returns a SOPS file in the repository of a cluster, or "". Flux needs no .sops.yaml, so such a file
// may be the only sign of an existing key.
func findEncryptedFile(cluster string) string {
	if cluster == "" {
		return ""
	}
	paths, _ := listFiles(cmp.Or(worktreeRoot(cluster), cluster)) // what cannot be read cannot be committed either
	for _, path := range paths {
		text, err := readFile(path)
		if err != nil || isDocumentation(path) {
			continue
		}
		if _, err := sops.Parse(path, text); err == nil {
			return path
		}
	}
	return ""
}

// IsKeyOf reports whether file has a key that the cluster in dir encrypts its files for.
func (w *Workspace) IsKeyOf(dir, file string) bool {
	set, settingsErr := w.settingsFor(clusterKeyPath(resolve(dir)))
	key, keyErr := agekey.Load(file)
	return settingsErr == nil && keyErr == nil && slices.ContainsFunc(set.recipients, key.Has)
}

// EnsureKey makes the key in file the key of the cluster in dir, and creates that file if it is missing.
// It reports false if the repository already names a public key, which it keeps.
func (w *Workspace) EnsureKey(dir, file string) (isNew bool, err error) {
	dir = resolve(dir)
	if _, err := w.settingsFor(clusterKeyPath(dir)); !errors.Is(err, errNoRecipients) {
		w.ensureClusterKey(dir)
		return false, err
	}
	if isBelow(dir, resolve(file)) {
		return false, fmt.Errorf("%s could be committed: choose a file outside %s with --key-file", file, dir)
	}
	if exists(file) {
		key, err := agekey.Load(file)
		if err != nil {
			return false, err
		}
		w.printf("Using the existing key in %s.", file)
		_, err = w.recordPublicKey(dir, key.Recipients()[0])
		return true, err
	}
	text, public, err := generateKey()
	if err != nil {
		return false, err
	}
	if err := w.writeKey(resolve(file), text); err != nil {
		return false, fmt.Errorf("%w, with --key-file", err)
	}
	_, err = w.recordPublicKey(dir, public)
	return true, err
}

// generateKey returns the text of a new key file, and its public key.
func generateKey() (text, public string, err error) {
	key, identity, err := agekey.Generate()
	if err != nil {
		return "", "", err
	}
	public = key.Recipients()[0]
	text = fmt.Sprintf("# created: %s\n# public key: %s\n%s\n", time.Now().Format(time.RFC3339), public, identity)
	return text, public, nil
}

// printKey prints a key file, unless the shell has redirected the output into the repository.
func (w *Workspace) printKey(text string) error {
	out, isFile := w.Out.(*os.File)
	if root := worktreeRoot(resolve(".")); isFile && root != "" {
		if path := findOpenFile(root, out); path != "" {
			return keyInWorktreeError(path)
		}
	}
	if _, err := fmt.Fprint(w.Out, text); err != nil {
		return fmt.Errorf("print the key: %w", err)
	}
	return nil
}

// findOpenFile returns the path of file if it is below root, or "".
func findOpenFile(root string, file *os.File) string {
	open, err := file.Stat()
	if err != nil || !open.Mode().IsRegular() {
		return ""
	}
	paths, _ := listFiles(root) // the shell could not have written to an unreadable directory either
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && os.SameFile(open, info) {
			return path
		}
	}
	return ""
}

func keyInWorktreeError(path string) error {
	return fmt.Errorf("%s is in a Git working tree, where the key could be committed: choose a file outside %s",
		display(path), worktreeRoot(filepath.Dir(path)))
}

func (w *Workspace) writeKey(path, text string) error {
	if worktreeRoot(filepath.Dir(path)) != "" {
		return keyInWorktreeError(path)
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s already exists, and may hold a key that is in use: choose another file", display(path))
	}
	if err != nil {
		return fileError("create", path, err)
	}
	if err := writeAndClose(file, []byte(text)); err != nil {
		return errors.Join(fileError("write", path, err), os.Remove(path))
	}
	w.printf("Wrote the key to %s.", display(path))
	return nil
}

// recordPublicKey writes .sops.yaml if no public key is configured yet, and the cluster key if it is missing. It
// reports whether it has written .sops.yaml.
func (w *Workspace) recordPublicKey(cluster, public string) (isRecorded bool, err error) {
	dir := cmp.Or(cluster, resolve("."))
	recipients, err := w.clusterRecipients(dir)
	switch {
	case err != nil && !errors.Is(err, errSeveralClusters):
		return false, err
	case len(recipients) > 0 || findUpward(dir, sopsConfigFile) != "":
		w.printf("The repository already names public keys, so this one was not added. To use it, add it to\n" +
			".sops.yaml or mainstay.yaml, and run `mainstay secret rekey`.")
	case cluster == "":
		w.printf("This is not a Git repository. To encrypt with this key, list the public key under\n" +
			"spec.secrets.recipients in your repository's mainstay.yaml.")
	default:
		config := filepath.Join(cluster, sopsConfigFile)
		if err := WriteFiles(map[string][]byte{config: fmt.Appendf(nil, newSopsConfig, public)}); err != nil {
			return false, err
		}
		w.printf("Wrote the public key to %s. Commit this file.", display(config))
		isRecorded = true
	}
	w.ensureClusterKey(dir)
	return isRecorded, nil
}

// PrintPublicKeys prints the public key of each identity in the user's key.
func (w *Workspace) PrintPublicKeys() error {
	key, err := w.Key()
	if err == nil && key == nil {
		return errors.New("no key found: name its file, as in `mainstay key public FILE`")
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(w.Out, strings.Join(key.Recipients(), "\n"))
	return err
}

// Key returns the key in KeyFile, or else all keys that sops would find and the one that `init` has created. It returns
// nil if there is none.
func (w *Workspace) Key() (*agekey.Key, error) {
	if w.KeyFile != "" {
		return agekey.Load(w.KeyFile)
	}
	sources := map[string][]byte{}
	if text := os.Getenv("SOPS_AGE_KEY"); text != "" {
		sources["$SOPS_AGE_KEY"] = []byte(strings.ReplaceAll(text, " AGE-SECRET-KEY-", "\nAGE-SECRET-KEY-"))
	}
	files := map[string]string{"$SOPS_AGE_KEY_FILE": os.Getenv("SOPS_AGE_KEY_FILE")}
	for _, path := range []string{sopsKeyFile(), w.initKeyFile()} {
		if exists(path) {
			files[path] = path
		}
	}
	for name, path := range files {
		if path == "" {
			continue
		}
		text, err := readFile(path)
		if err != nil { // the variable may hold the key itself, so the error must not repeat it
			return nil, fmt.Errorf("read the key from %s: %w", name, cmp.Or(errors.Unwrap(err), errTooLarge))
		}
		sources[name] = text
	}
	return joinKeys(sources)
}

// DefaultKeyFile returns where `init` creates the key of a cluster.
func DefaultKeyFile(cluster string) (string, error) {
	home, err := os.UserHomeDir()
	return filepath.Join(home, "mainstay-"+filepath.Base(cluster)+".key"), err
}

// initKeyFile returns the DefaultKeyFile of the working directory's cluster if that has the cluster's key, or else "".
func (w *Workspace) initKeyFile() string {
	dir, _ := w.clusterDir(resolve(".")) // any error here means that there is no such file
	text, _ := readFile(filepath.Join(dir, source.ClusterFile))
	docs, _ := parseDocuments(text)
	for _, doc := range docs {
		name := cmp.Or(field(doc, "metadata", "name"), &yaml.Node{}).Value
		if file, err := DefaultKeyFile(name); err == nil && w.IsKeyOf(dir, file) {
			return file
		}
	}
	return ""
}

// joinKeys merges identity files, which are keyed by the name to use in errors. It returns nil if there are none.
func joinKeys(sources map[string][]byte) (*agekey.Key, error) {
	var all []byte
	for _, name := range slices.Sorted(maps.Keys(sources)) {
		if _, err := agekey.Parse(sources[name]); err != nil {
			return nil, fmt.Errorf("the key in %s: %w", name, err)
		}
		all = append(append(all, bytes.TrimPrefix(sources[name], []byte("\ufeff"))...), '\n')
	}
	if all == nil {
		return nil, nil
	}
	return agekey.Parse(all)
}

// sopsKeyFile returns the path of sops' default key file, or "" if the user has no configuration directory.
func sopsKeyFile() string {
	dir, _ := os.UserConfigDir()
	if runtime.GOOS == "darwin" {
		dir = cmp.Or(os.Getenv("XDG_CONFIG_HOME"), dir)
	}
	if dir == "" {
		return ""
	}
	return filepath.Join(dir, "sops", "age", "keys.txt")
}
