package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/internal/jointoken"
	"github.com/mainstay-cluster/mainstay/internal/pki"
)

// Files of a node in its data directory.
const (
	nodeFile    = "node-name"
	clusterFile = "cluster"  // the cluster's id: cleaning up must work without a server
	machineFile = "machine"  // distinguishes machines that had the same node name: see Machine
	serversFile = "servers"  // addresses of the servers, one host:port per line
	identityDir = "identity" // the node's key and certificate, and the CA's certificate
)

// writeStateFile writes one or more lines to one of the node's files.
func writeStateFile(dataDir, file, content string) error {
	return atomicfile.ReplaceFile(filepath.Join(dataDir, file), []byte(content+"\n"))
}

// Name returns the node's name, and saves it for the next start: see resolveName.
func Name(dataDir, configured string) (string, error) {
	name, err := resolveName(dataDir, configured)
	if err != nil {
		return "", err
	}
	if err := writeStateFile(dataDir, nodeFile, name); err != nil {
		return "", fmt.Errorf("record the node's name: %w", err)
	}
	return name, nil
}

// resolveName returns the node's previous name, else the configured name, else the host name in lower case. It never
// renames a node: Pods are bound to the name, so a renamed node would stop all its Pods.
func resolveName(dataDir, configured string) (string, error) {
	saved, err := os.ReadFile(filepath.Join(dataDir, nodeFile))
	name := strings.TrimSpace(string(saved))
	switch {
	case name != "" && configured != "" && configured != name:
		return "", fmt.Errorf("cannot rename node %s to %s, because its Pods are bound to the name: "+
			"omit --node-name, or first run `mainstay cleanup`, which keeps the volumes; "+
			"with `mainstay up`, also run `mainstay reset` and delete the file %s",
			name, configured, filepath.Join(dataDir, nodeFile))
	case name != "":
		return name, nil
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("read the node's name: %w", err)
	case configured != "":
		return configured, nil
	}
	host, err := os.Hostname()
	if err != nil {
		return "", fmt.Errorf("cannot determine the hostname: set --node-name: %w", err)
	}
	return strings.ToLower(host), nil
}

// Cluster returns the id of the cluster that the data directory belongs to; "" if that is not known.
func Cluster(dataDir string) string {
	id, _ := os.ReadFile(filepath.Join(dataDir, clusterFile)) // a missing file is the usual case
	return strings.TrimSpace(string(id))
}

// HasJoined reports whether the data directory belongs to an agent that has joined a cluster.
func HasJoined(dataDir string) bool {
	_, err := pki.OpenNodeCertificate(filepath.Join(dataDir, identityDir))
	return err == nil
}

// SaveCluster records the cluster's id.
func SaveCluster(dataDir, id string) error {
	if err := writeStateFile(dataDir, clusterFile, id); err != nil {
		return fmt.Errorf("record the cluster's id: %w", err)
	}
	return nil
}

// Machine returns this host's machine ID, a random string that is generated once. The ID goes into the node's
// certificates, so that two machines that have used the same node name at different times can be distinguished.
func Machine(dataDir string) (string, error) {
	content, err := os.ReadFile(filepath.Join(dataDir, machineFile))
	name := strings.TrimSpace(string(content))
	if errors.Is(err, fs.ErrNotExist) {
		name = jointoken.NewMachineID()
		err = writeStateFile(dataDir, machineFile, name)
	}
	if err != nil {
		return "", fmt.Errorf("read or create the machine ID: %w", err)
	}
	return name, nil
}

// saveServers saves the servers' addresses for the next start.
func (n *Node) saveServers(servers []string) {
	n.Log.Info("server addresses updated", "servers", servers)
	if err := writeStateFile(n.DataDir, serversFile, strings.Join(servers, "\n")); err != nil {
		n.Log.Warn("cannot save the servers' addresses for the next start", "err", err)
	}
}
