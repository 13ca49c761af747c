package secrets

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"
)

// values are a Secret's values, by key.
type values map[string][]byte

// errInvalidKey does not repeat the key, which may be a misplaced value.
var errInvalidKey = errors.New("a key must consist of at most 253 letters, digits, '-', '_' and '.'")

func (v values) add(key string, value []byte) error {
	if len(validation.IsConfigMapKey(key)) > 0 {
		return errInvalidKey
	}
	if _, ok := v[key]; ok {
		return fmt.Errorf("the key %s is given twice", key)
	}
	v[key] = value
	return nil
}

// collect reads the values from flags and files. Those that come from standard input are nil; see ask.
func (s *Secret) collect() (values, error) {
	v := values{}
	for _, source := range []struct {
		flag      string
		arguments []string
		add       func(string) error
	}{
		{"--from-literal", s.Literals, v.addLiteral},
		{"--from-file", s.Files, v.addFile},
		{"--from-env-file", s.EnvFiles, v.addEnvFile},
		{"--from-stdin", s.Prompts, func(key string) error { return v.add(key, nil) }},
	} {
		for _, argument := range source.arguments {
			if err := source.add(argument); err != nil {
				return nil, fmt.Errorf("%s: %w", source.flag, err)
			}
		}
	}
	if s.Registry != "" {
		return v, v.add(corev1.DockerConfigJsonKey, nil)
	}
	return v, nil
}

func (v values) addLiteral(argument string) error {
	key, value, ok := strings.Cut(argument, "=")
	if !ok {
		return errors.New("expected KEY=VALUE; to be prompted for the value, use --from-stdin KEY")
	}
	if value == "..." { // lint suggests commands in this form
		return errors.New("replace ... with the value, or use --from-stdin KEY to be prompted for it")
	}
	return v.add(key, []byte(value))
}

func (v values) addFile(argument string) error {
	key, path, named := strings.Cut(argument, "=")
	if !named {
		key, path = filepath.Base(argument), argument
	}
	if entries, err := os.ReadDir(path); err == nil && !named {
		return v.addDirectory(path, entries)
	}
	value, err := readFile(path)
	if err != nil {
		return err
	}
	err = v.add(key, value)
	if errors.Is(err, errInvalidKey) {
		return fmt.Errorf("%s: %w: choose one with KEY=PATH", path, err)
	}
	return err
}

// addDirectory adds the regular files of a directory, as kubectl does.
func (v values) addDirectory(dir string, entries []os.DirEntry) error {
	for _, entry := range entries {
		if !entry.Type().IsRegular() {
			continue
		}
		if err := v.addFile(entry.Name() + "=" + filepath.Join(dir, entry.Name())); err != nil {
			return err
		}
	}
	return nil
}

// addEnvFile adds KEY=VALUE lines. As in kubectl and kustomize, quotes are part of the value.
func (v values) addEnvFile(path string) error {
	text, err := readFile(path)
	if err != nil {
		return err
	}
	for i, line := range strings.Split(strings.TrimPrefix(string(text), "\ufeff"), "\n") {
		line = strings.TrimLeft(strings.TrimSuffix(line, "\r"), " \t")
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		key, value, ok := strings.Cut(line, "=")
		switch {
		case !ok || !utf8.ValidString(line):
			return fmt.Errorf("%s:%d: expected KEY=VALUE, in UTF-8", path, i+1)
		case strings.HasPrefix(value, "ENC["):
			return fmt.Errorf("%s is already encrypted: use it as an input of a secretGenerator", path)
		}
		if err := v.add(key, []byte(value)); err != nil {
			return fmt.Errorf("%s:%d: %w", path, i+1, err)
		}
	}
	return nil
}

// addCertificate adds a certificate chain and its key, which may be in the same file.
func (w *Workspace) addCertificate(v values, certificateFile, keyFile string) error {
	chain, err := readPEM(certificateFile, "CERTIFICATE")
	if err != nil {
		return fmt.Errorf("--tls: %w", err)
	}
	key, err := readPEM(keyFile, "PRIVATE KEY")
	if err != nil {
		return fmt.Errorf("%w: give the certificate's key with --tls-key FILE", err)
	}
	if strings.Contains(string(key), "ENCRYPTED") {
		return fmt.Errorf("the key in %s has a passphrase: remove it with `openssl pkey`", keyFile)
	}
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return fmt.Errorf("the key in %s does not match the first certificate in %s: %w", keyFile, certificateFile, err)
	}
	if expiry := pair.Leaf.NotAfter; time.Now().After(expiry) {
		w.printf("Warning: the certificate expired on %s.", expiry.Format(time.DateOnly))
	}
	return errors.Join(v.add(corev1.TLSCertKey, chain), v.add(corev1.TLSPrivateKeyKey, key))
}

// readPEM returns the blocks of a file whose type ends in suffix.
func readPEM(path, suffix string) (blocks []byte, err error) {
	text, err := readFile(path)
	if err != nil {
		return nil, err
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if strings.HasSuffix(block.Type, suffix) {
			blocks = append(blocks, pem.EncodeToMemory(block)...)
		}
	}
	if blocks == nil {
		return nil, fmt.Errorf("%s has no %s in PEM format", path, strings.ToLower(suffix))
	}
	return blocks, nil
}

// ask fills in the values that come from a prompt or from standard input.
func (w *Workspace) ask(ctx context.Context, s *Secret, v values) (err error) {
	needsPassword := s.Registry != "" && s.Password == ""
	if _, ok := w.terminal(); !ok && (len(s.Prompts) > 1 || len(s.Prompts) == 1 && needsPassword) {
		return errors.New("standard input can supply only one value: use --from-env-file /dev/stdin for several")
	}
	for _, key := range s.Prompts {
		if v[key], err = w.readValue(ctx, "Value of "+key); err != nil {
			return fmt.Errorf("--from-stdin %s: %w", key, err)
		}
	}
	password := []byte(s.Password)
	if needsPassword {
		if password, err = w.readValue(ctx, "Password for "+s.Registry); err != nil {
			return fmt.Errorf("read the registry's password: %w", err)
		}
	}
	if s.Registry != "" {
		v[corev1.DockerConfigJsonKey], err = dockerConfig(s.Registry, s.Username, string(password))
	}
	return err
}

// dockerConfig returns a Docker config.json with the credentials for one registry.
func dockerConfig(registry, username, password string) ([]byte, error) {
	if slices.Contains([]string{"docker.io", "index.docker.io", "registry-1.docker.io"}, registry) {
		registry = "https://index.docker.io/v1/" // the name under which every client looks for Docker Hub
	}
	return json.Marshal(map[string]any{"auths": map[string]any{registry: map[string]string{
		"username": username,
		"password": password,
		"auth":     base64.StdEncoding.EncodeToString([]byte(username + ":" + password)),
	}}})
}
