package docker

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/volume"
)

const (
	hostsFile = "etc-hosts"
	hostsPath = "/etc/hosts"
	dirMode   = 0o750
	fileMode  = 0o644
)

// etcFiles writes the /etc/hosts and /etc/resolv.conf of Pods.
type etcFiles struct {
	volumes *volume.Manager
	network *podNetwork
	log     *slog.Logger
}

// writeHosts writes the Pod's /etc/hosts and returns its path. Docker cannot write this file, because Docker does not
// know the Pod's address.
func (ef *etcFiles) writeHosts(p *corev1.Pod, ip netip.Addr) (string, error) {
	content, err := hostsContent(p, ip)
	if err != nil {
		return "", err
	}
	if options, _ := dockeropts.PodOptionsOf(p.Annotations); len(options.ExtraHosts) > 0 {
		servers, err := ef.network.nameservers()
		if err != nil {
			return "", err
		}
		content = appendExtraHosts(content, options.ExtraHosts, servers[0]) // the first is the node's own address
	}
	return ef.writePodFile(p, hostsFile, content)
}

// appendExtraHosts appends the entries of the option extraHosts. gateway is where Pods reach this node.
func appendExtraHosts(content []byte, hosts map[string][]string, gateway netip.Addr) []byte {
	content = append(content, "\n# Entries added by extraHosts.\n"...)
	for _, name := range slices.Sorted(maps.Keys(hosts)) {
		for _, address := range hosts[name] {
			if address == dockeropts.HostGateway {
				address = gateway.String()
			}
			content = fmt.Appendf(content, "%s\t%s\n", address, name)
		}
	}
	return content
}

// writePodFile writes a file that the Pod's containers mount, and returns its path. If writing fails, the file that was
// written earlier for this sandbox is used: a full disk must not prevent a container from restarting.
func (ef *etcFiles) writePodFile(p *corev1.Pod, name string, content []byte) (string, error) {
	dir, err := ef.volumes.PodDir(string(p.UID))
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, name)
	writeErr := replaceFile(path, content)
	if writeErr == nil {
		return path, nil
	}
	if current, err := os.Stat(path); err != nil || current.Size() == 0 {
		return "", writeErr
	}
	ef.log.Warn("cannot update a Pod's file; keeping its old content",
		"pod", engine.PodName(p), "file", path, "err", writeErr)
	return path, nil
}

// removeFilesOf removes the files that writePodFile wrote, because the next sandbox has another address.
func (ef *etcFiles) removeFilesOf(p *corev1.Pod) error {
	dir, err := ef.volumes.PodDir(string(p.UID))
	if err != nil {
		return err
	}
	for _, name := range []string{hostsFile, resolvFile} {
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// replaceFile replaces a file's content atomically. On error the file is unchanged. Running containers keep the
// old file that they have mounted.
func replaceFile(path string, content []byte) error {
	if current, err := os.ReadFile(path); err == nil && bytes.Equal(current, content) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), dirMode); err != nil {
		return err
	}
	next := path + ".new"
	err := os.WriteFile(next, content, fileMode)
	if err == nil {
		err = os.Chmod(next, fileMode) // overrides the umask: non-root programs read the file, too
	}
	if err == nil {
		err = os.Rename(next, path)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(next))
	}
	return nil
}

// Tools recognize the hosts file of a Pod by these first lines.
const (
	hostsMarker            = "# Kubernetes-managed hosts file.\n"
	hostNetworkHostsMarker = "# Kubernetes-managed hosts file (host network).\n"
)

// localHosts are the first entries of every Pod's /etc/hosts, as in Kubernetes.
const localHosts = "127.0.0.1\tlocalhost\n" +
	"::1\tlocalhost ip6-localhost ip6-loopback\n" +
	"fe00::0\tip6-localnet\n" +
	"fe00::0\tip6-mcastprefix\n" +
	"fe00::1\tip6-allnodes\n" +
	"fe00::2\tip6-allrouters\n"

// hostsContent returns the content of a Pod's /etc/hosts.
func hostsContent(p *corev1.Pod, ip netip.Addr) ([]byte, error) {
	var b bytes.Buffer
	if p.Spec.HostNetwork {
		own, err := os.ReadFile(hostsPath)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		b.WriteString(hostNetworkHostsMarker)
		b.Write(own)
	} else {
		b.WriteString(hostsMarker + localHosts)
		names := hostname(p)
		if domain := hostDomain(p); domain != "" {
			names = names + "." + domain + "\t" + names
		}
		fmt.Fprintf(&b, "%s\t%s\n", ip, names)
	}
	if len(p.Spec.HostAliases) > 0 {
		b.WriteString("\n# Entries added by HostAliases.\n")
	}
	for _, alias := range p.Spec.HostAliases {
		fmt.Fprintf(&b, "%s\t%s\n", alias.IP, strings.Join(alias.Hostnames, "\t"))
	}
	return b.Bytes(), nil
}
