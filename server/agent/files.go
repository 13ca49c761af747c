package agent

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/mainstay-cluster/mainstay/durable"
	"github.com/mainstay-cluster/mainstay/server/join"
)

// Files of a node in its data directory.
const (
	nodeFile    = "node-name"
	clusterFile = "cluster"  // the cluster's id: cleaning up must work without a server
	machineFile = "machine"  // distinguishes machines that had the same node name: see Machine
	serversFile = "servers"  // addresses of the servers, one host:port a line
	identityDir = "identity" // the node's key and certificate, and the CA's certificate
)

// keep writes a line, or several, to one of the node's files.
func keep(dataDir, file, content string) error {
	return durable.ReplaceFile(filepath.Join(dataDir, file), []byte(content+"\n"))
}

// Name returns the node's name, and keeps it for the next start: see chosenName.
func Name(dataDir, configured string) (string, error) {
	name, err := chosenName(dataDir, configured)
	if err != nil {
		return "", err
	}
	if err := keep(dataDir, nodeFile, name); err != nil {
		return "", fmt.Errorf("record the node's name: %w", err)
	}
	return name, nil
}

// chosenName returns the node's previous name, else the configured name, else the host name in lower case. It refuses
// to rename a node: Pods are bound to the name, so a renamed node would stop all its Pods.
func chosenName(dataDir, configured string) (string, error) {
	known, err := os.ReadFile(filepath.Join(dataDir, nodeFile))
	name := strings.TrimSpace(string(known))
	switch {
	case name != "" && configured != "" && configured != name:
		return "", fmt.Errorf("this machine is node %s, to which its Pods are bound, and cannot become %s: "+
			"leave out --node-name, or run with --cleanup and remove %s first", name, configured, dataDir)
	case name != "":
		return name, nil
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("read the node's name: %w", err)
	case configured != "":
		return configured, nil
	}
	host, err := os.Hostname()
	if err != nil {
		return "", fmt.Errorf("the host has no name: set one with --node-name: %w", err)
	}
	return strings.ToLower(host), nil
}

// Cluster returns the id of the cluster that the data directory belongs to; "" if that is not known.
func Cluster(dataDir string) string {
	id, _ := os.ReadFile(filepath.Join(dataDir, clusterFile)) // a missing file is the usual case
	return strings.TrimSpace(string(id))
}

// KeepCluster records the cluster's id.
func KeepCluster(dataDir, id string) error {
	if err := keep(dataDir, clusterFile, id); err != nil {
		return fmt.Errorf("record the cluster's id: %w", err)
	}
	return nil
}

// Machine returns a random name for this machine, made once. It goes into the node's certificates, so that two machines
// which had the same node name one after the other can be told apart.
func Machine(dataDir string) (string, error) {
	content, err := os.ReadFile(filepath.Join(dataDir, machineFile))
	name := strings.TrimSpace(string(content))
	if errors.Is(err, fs.ErrNotExist) {
		name = join.NewMachine()
		err = keep(dataDir, machineFile, name)
	}
	if err != nil {
		return "", fmt.Errorf("recognise this machine: %w", err)
	}
	return name, nil
}

// keepServers records the servers' addresses for the next start.
func (n *Node) keepServers(servers []string) {
	n.Log.Info("servers of the cluster", "servers", servers)
	if err := keep(n.DataDir, serversFile, strings.Join(servers, "\n")); err != nil {
		n.Log.Warn("cannot save the servers' addresses for the next start", "err", err)
	}
}
