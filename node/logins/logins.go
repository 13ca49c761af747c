// Package logins finds credentials for image pulls: from Secrets, and from the node's Docker client configuration. It
// matches them to images as the kubelet does, and tries one after another. Its messages say where credentials come
// from, and never contain them. Start at Node.Pull.
package logins

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/registry"
	corev1 "k8s.io/api/core/v1"
)

// Node finds a node's own credentials. It reads their files again for each pull.
type Node struct {
	// Config is a file like Docker's config.json, which takes precedence over the current user's file; "" for none.
	Config string
}

// login is a source of credentials for an image. It may turn out to have none.
type login struct {
	from string // shown in messages: Secret shop/ghcr, /root/.docker/config.json
	read func(ctx context.Context) (registry.AuthConfig, error)
}

// errNone is returned by login.read if the source has no credentials for the image.
var errNone = errors.New("no credentials")

// broken returns a login whose read fails with err.
func broken(from string, err error) login {
	return login{from: from, read: func(context.Context) (none registry.AuthConfig, _ error) { return none, err }}
}

// logins returns all logins for an image, in the order to try them: Secrets before files, and most specific first
// within each. Sources without credentials for the image are included, so that error messages can name them.
func (n Node) logins(image reference.Named, secrets []corev1.Secret) []login {
	var shared []entry
	var useless []login
	for i := range secrets {
		name := "Secret " + secrets[i].Namespace + "/" + secrets[i].Name
		entries, err := ofSecret(name, &secrets[i])
		found := matching(entries, image)
		shared = append(shared, found...)
		if err != nil || len(found) == 0 {
			useless = append(useless, broken(name, cmp.Or(err, errNone)))
		}
	}
	var all []login
	for _, e := range mostSpecificFirst(shared) {
		all = append(all, e.login)
	}
	all = append(all, useless...)
	for _, path := range n.files() {
		all = append(all, ofFile(path, image, path == n.Config)...)
	}
	return all
}

// files returns the paths of the node's own configurations, n.Config first.
func (n Node) files() []string {
	var paths []string
	if n.Config != "" {
		paths = append(paths, n.Config)
	}
	if own := userConfig(); own != "" && !slices.Contains(paths, own) {
		paths = append(paths, own)
	}
	return paths
}

// userConfig returns the path of the configuration that Docker's client keeps for this process's user, "" if the user
// has no home.
func userConfig() string {
	if dir := os.Getenv("DOCKER_CONFIG"); dir != "" {
		return filepath.Join(dir, "config.json")
	}
	if home := homeDir(); home != "" {
		return filepath.Join(home, ".docker", "config.json")
	}
	return ""
}

// homeDir returns the home of this process's user, even if a service manager has not set $HOME.
func homeDir() string {
	if home := os.Getenv("HOME"); home != "" {
		return home
	}
	if me, err := user.Current(); err == nil {
		return me.HomeDir
	}
	return ""
}

// ofFile returns the logins for an image in a file. Unless required, the file may be absent.
func ofFile(path string, image reference.Named, required bool) []login {
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) && !required {
		return nil
	}
	if failed := new(fs.PathError); errors.As(err, &failed) {
		err = failed.Err
	}
	if err != nil {
		return []login{broken(path, err)}
	}
	config, err := parse(raw)
	if err != nil {
		return []login{broken(path, err)}
	}
	return config.logins(path, image)
}
