package client

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/output"
)

// rootDataDir is the default data directory of a cluster that runs as root.
const rootDataDir = "/var/lib/mainstay"

// canRunCluster is false on operating systems where only the client commands work.
const canRunCluster = runtime.GOOS == "linux"

// noClusterHint tells users without a cluster what to do.
func noClusterHint() string {
	if !canRunCluster {
		return "Get a kubeconfig with `mainstay user create` on a server, and select it with --kubeconfig."
	}
	return "Start a cluster with `mainstay up --repo PATH`, or select one with --kubeconfig."
}

// kubeconfig is a kubeconfig and where it was found.
type kubeconfig struct {
	*clientcmdapi.Config
	name            string // shown in errors: the file's path, or $KUBECONFIG with its value
	isKubectlConfig bool   // found in one of kubectl's locations, so it may be for a non-Mainstay cluster
}

// findKubeconfig returns the first kubeconfig that exists, trying the flags, then the cluster on this host, then
// $KUBECONFIG. On macOS and Windows, it also tries ~/.kube/config.
func (c *Connection) findKubeconfig() (kubeconfig, error) {
	if c.Kubeconfig != "" {
		return readKubeconfig(c.Kubeconfig)
	}
	if c.dataDir != "" {
		return readKubeconfig(filepath.Join(c.dataDir, "kubeconfig"))
	}
	dataDir := os.Getenv(command.EnvironmentName("data-dir"))
	localPath := filepath.Join(cmp.Or(dataDir, DefaultDataDir()), "kubeconfig")
	found, localErr := readKubeconfig(localPath)
	if localErr == nil && c.printNote != nil && shadowsEnvKubeconfig(found) {
		c.printNote(fmt.Sprintf("using %s, not $KUBECONFIG. To override, pass --kubeconfig or set %s.",
			localPath, command.EnvironmentName("kubeconfig")))
	}
	if !errors.Is(localErr, fs.ErrNotExist) && !errors.Is(localErr, fs.ErrPermission) {
		return found, localErr
	}
	if found, ok, err := envKubeconfig(); ok || err != nil {
		return found, err
	}
	if errors.Is(localErr, fs.ErrPermission) {
		return kubeconfig{}, localErr
	}
	if !canRunCluster {
		if found, err := homeKubeconfig(clientcmd.RecommendedHomeFile); !errors.Is(err, fs.ErrNotExist) {
			return found, err
		}
	} else if dataDir == "" && os.Geteuid() != 0 {
		rootConfig, err := readKubeconfig(filepath.Join(rootDataDir, "kubeconfig"))
		if !errors.Is(err, fs.ErrNotExist) {
			return rootConfig, err
		}
	}
	return kubeconfig{}, command.Explain(localErr, "no cluster found (%s does not exist)\n%s", localPath,
		noClusterHint())
}

// shadowsEnvKubeconfig reports whether $KUBECONFIG also points to a Mainstay cluster, but with a different server, user
// or namespace than used. It checks only the cluster's name in the file, so no other cluster is contacted.
func shadowsEnvKubeconfig(used kubeconfig) bool {
	other, ok, _ := envKubeconfig() // an unreadable file is not known to be Mainstay's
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

// envKubeconfig returns the kubeconfig that kubectl would use for $KUBECONFIG. If the variable lists several files,
// they are merged, and the first file to set a value wins. ok is false if none of the files exists, or if the files
// define no cluster.
func envKubeconfig() (found kubeconfig, ok bool, err error) {
	variable := os.Getenv(clientcmd.RecommendedConfigPathEnvVar)
	rules := &clientcmd.ClientConfigLoadingRules{Precedence: filepath.SplitList(variable)}
	if len(rules.Precedence) == 1 { // errors are more specific for a single file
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
	found.isKubectlConfig = true
	return found, true, nil
}

// homeKubeconfig reads kubectl's default kubeconfig. That file may be for any Kubernetes cluster. As in kubectl, the
// file is ignored if $KUBECONFIG is set.
func homeKubeconfig(path string) (kubeconfig, error) {
	if os.Getenv(clientcmd.RecommendedConfigPathEnvVar) != "" {
		return kubeconfig{}, fs.ErrNotExist
	}
	found, err := readKubeconfig(path)
	found.isKubectlConfig = true
	return found, err
}

func readKubeconfig(path string) (kubeconfig, error) {
	file, err := clientcmd.LoadFromFile(path)
	if err != nil {
		return kubeconfig{}, kubeconfigError(path, err)
	}
	return kubeconfig{Config: file, name: path}, nil
}

// kubeconfigError says what to do about a kubeconfig that cannot be read.
func kubeconfigError(path string, err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return command.Explain(err, "kubeconfig %s not found: a server writes one to <data-dir>/kubeconfig", path)
	case errors.Is(err, fs.ErrPermission) && canRunCluster:
		const text = "cannot read kubeconfig %s: permission denied. To make a copy for your user, run:\n\n  %s\n"
		return command.Explain(err, text, path, copyCommand(path))
	}
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		return fmt.Errorf("kubeconfig %s: %w", path, err)
	}
	return command.Explain(err, "kubeconfig %s is invalid: it must be YAML with clusters, users and contexts, "+
		"like a server's <data-dir>/kubeconfig", path)
}

// copyCommand returns a shell command that uses sudo or su to copy the kubeconfig at path to the user's own data
// directory. Mainstay finds the copy automatically, unless the environment names another data directory.
func copyCommand(path string) string {
	destination := filepath.Join(DefaultDataDir(), "kubeconfig")
	install := fmt.Sprintf("install -m 600 -o %d %s %s", os.Geteuid(), output.ShellQuote(path),
		output.ShellQuote(destination))
	asRoot := "sudo " + install
	if _, err := exec.LookPath("sudo"); err != nil {
		asRoot = "su -c " + output.ShellQuote(install)
	}
	script := fmt.Sprintf("mkdir -p %s && %s", output.ShellQuote(filepath.Dir(destination)), asRoot)
	if path != filepath.Join(rootDataDir, "kubeconfig") || os.Getenv(command.EnvironmentName("data-dir")) != "" {
		script += " && export MAINSTAY_KUBECONFIG=" + output.ShellQuote(destination)
	}
	return script
}
