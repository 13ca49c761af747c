package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// rootsDataDir is the default data directory of a cluster that root runs.
const rootsDataDir = "/var/lib/mainstay"

// startHint tells users without a cluster what to do.
const startHint = "Start one with `mainstay up --repo PATH`, or point --kubeconfig at one."

// kubeconfig is a kubeconfig and where it was found.
type kubeconfig struct {
	*clientcmdapi.Config
	name       string // for errors: the file, or the variable that names several
	forKubectl bool   // found through $KUBECONFIG, so its cluster may not be one of Mainstay's
}

// findKubeconfig returns the first kubeconfig that exists, trying --kubeconfig, then the cluster on this machine, then
// $KUBECONFIG.
func (c *connection) findKubeconfig() (kubeconfig, error) {
	if c.kubeconfig != "" {
		return readKubeconfig(c.kubeconfig)
	}
	dataDir := os.Getenv(environmentName("data-dir"))
	own := filepath.Join(cmp.Or(dataDir, DefaultDataDir()), "kubeconfig")
	found, ownErr := readKubeconfig(own)
	if ownErr == nil && c.note != nil && hidesKubectls(found) {
		c.note(fmt.Sprintf("using %s, not $KUBECONFIG. To use that one, pass --kubeconfig or set %s.",
			own, environmentName("kubeconfig")))
	}
	if !errors.Is(ownErr, fs.ErrNotExist) && !errors.Is(ownErr, fs.ErrPermission) {
		return found, ownErr
	}
	if found, ok, err := kubectlsConfig(); ok || err != nil {
		return found, err
	}
	if errors.Is(ownErr, fs.ErrPermission) {
		return kubeconfig{}, ownErr
	}
	if dataDir == "" && os.Geteuid() != 0 {
		roots, err := readKubeconfig(filepath.Join(rootsDataDir, "kubeconfig"))
		if !errors.Is(err, fs.ErrNotExist) {
			return roots, err
		}
	}
	return kubeconfig{}, advice{fmt.Sprintf("no cluster here (there is no %s)\n%s", own, startHint), ownErr}
}

// hidesKubectls reports whether $KUBECONFIG is for a Mainstay cluster, too, but says something else than used does. It
// goes by the names that servers give to clusters in a kubeconfig, so that no other cluster is contacted.
func hidesKubectls(used kubeconfig) bool {
	other, ok, _ := kubectlsConfig() // an unreadable file is not known to be Mainstay's
	if !ok {
		return false
	}
	current := other.Contexts[other.CurrentContext]
	if current == nil || current.Cluster != "mainstay" && !strings.HasPrefix(current.Cluster, "mainstay-") {
		return false
	}
	return other.target() != used.target()
}

// target returns the server, user and namespace of the current context.
func (k kubeconfig) target() [3]string {
	current := cmp.Or(k.Contexts[k.CurrentContext], &clientcmdapi.Context{})
	cluster := cmp.Or(k.Clusters[current.Cluster], &clientcmdapi.Cluster{})
	return [3]string{cluster.Server, current.AuthInfo, current.Namespace}
}

// kubectlsConfig returns the kubeconfig that kubectl would use for $KUBECONFIG. Several files are merged, and the first
// one to set a value wins. ok is false if none of the files exists, or if they name no cluster.
func kubectlsConfig() (found kubeconfig, ok bool, err error) {
	variable := os.Getenv(clientcmd.RecommendedConfigPathEnvVar)
	rules := &clientcmd.ClientConfigLoadingRules{Precedence: filepath.SplitList(variable)}
	if len(rules.Precedence) == 1 { // an error about a single file can say more
		found, err = readKubeconfig(rules.Precedence[0])
		if errors.Is(err, fs.ErrNotExist) {
			return kubeconfig{}, false, nil
		}
	} else if found.Config, err = rules.Load(); err != nil {
		err = fmt.Errorf("$KUBECONFIG: %w", err)
	}
	if err != nil || len(found.Clusters) == 0 {
		return kubeconfig{}, false, err
	}
	found.name = "$KUBECONFIG (" + variable + ")"
	found.forKubectl = true
	return found, true, nil
}

func readKubeconfig(path string) (kubeconfig, error) {
	file, err := clientcmd.LoadFromFile(path)
	if err != nil {
		return kubeconfig{}, unusable(path, err)
	}
	return kubeconfig{Config: file, name: path}, nil
}

// unusable says what to do about a kubeconfig that cannot be read.
func unusable(path string, err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return advice{fmt.Sprintf("there is no kubeconfig %s: a server writes one to <data-dir>/kubeconfig", path), err}
	case errors.Is(err, fs.ErrPermission):
		text := "kubeconfig %s may not be read by this user. This copies it for you:\n\n  %s\n"
		return advice{fmt.Sprintf(text, path, copyCommand(path)), err}
	}
	var unread *fs.PathError
	if errors.As(err, &unread) {
		return fmt.Errorf("kubeconfig %s: %w", path, err)
	}
	return advice{fmt.Sprintf("kubeconfig %s is not one: it must be YAML with clusters, users and contexts, "+
		"as a server writes it to <data-dir>/kubeconfig", path), err}
}

// copyCommand returns the command with which a user who may become root copies the kubeconfig at path to their own data
// directory. Mainstay finds it there by itself, unless the environment names another data directory.
func copyCommand(path string) string {
	own := filepath.Join(DefaultDataDir(), "kubeconfig")
	install := fmt.Sprintf("install -m 600 -o %d %s %s", os.Geteuid(), shellWord(path), shellWord(own))
	asRoot := "sudo " + install
	if _, err := exec.LookPath("sudo"); err != nil {
		asRoot = "su -c " + shellWord(install)
	}
	command := fmt.Sprintf("mkdir -p %s && %s", shellWord(filepath.Dir(own)), asRoot)
	if path != filepath.Join(rootsDataDir, "kubeconfig") || os.Getenv(environmentName("data-dir")) != "" {
		command += " && export MAINSTAY_KUBECONFIG=" + shellWord(own)
	}
	return command
}

// shellWord quotes text, if needed, so that a shell takes it for one word.
func shellWord(text string) string {
	if !strings.ContainsAny(text, " \t'\"$&;()<>|*?[]#~`\\!") {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
