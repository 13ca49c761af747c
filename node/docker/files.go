package docker

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

const (
	hostsFile     = "etc-hosts"
	hostsPath     = "/etc/hosts"
	dirMode       = 0o750
	fileMode      = 0o644
	publicDirMode = 0o777
)

// writeHosts writes the Pod's /etc/hosts and returns its path. Docker cannot write it, because it does not know the
// Pod's address.
func (r *Runtime) writeHosts(p *corev1.Pod, ip netip.Addr) (string, error) {
	content, err := hosts(p, ip)
	if err != nil {
		return "", err
	}
	return r.podFile(p, hostsFile, content)
}

// podFile writes a file that the Pod's containers mount, and returns its path. If writing fails, the file that was
// written earlier for this sandbox is used: a full disk must not prevent a container from restarting.
func (r *Runtime) podFile(p *corev1.Pod, name string, content []byte) (string, error) {
	dir, err := r.podDir(string(p.UID))
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, name)
	writeErr := writeWhole(path, content)
	if writeErr == nil {
		return path, nil
	}
	if present, err := os.Stat(path); err != nil || present.Size() == 0 {
		return "", writeErr
	}
	r.config.Log.Warn("cannot update a file; it keeps its old content",
		"pod", podName(p), "file", path, "err", writeErr)
	return path, nil
}

// forgetFiles removes the files that podFile wrote, because the next sandbox has another address.
func (r *Runtime) forgetFiles(p *corev1.Pod) error {
	dir, err := r.podDir(string(p.UID))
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

// writeWhole replaces a file's content atomically. After an error the file is as it was. Running containers keep the
// old file that they have mounted.
func writeWhole(path string, content []byte) error {
	if present, err := os.ReadFile(path); err == nil && bytes.Equal(present, content) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), dirMode); err != nil {
		return err
	}
	next := path + ".new"
	err := os.WriteFile(next, content, fileMode)
	if err == nil {
		err = os.Chmod(next, fileMode) // despite the umask: programs that do not run as root read the file, too
	}
	if err == nil {
		err = os.Rename(next, path)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(next))
	}
	return nil
}

// Tools tell by these first lines that a hosts file was written for a Pod.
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

// hosts returns the content of a Pod's /etc/hosts.
func hosts(p *corev1.Pod, ip netip.Addr) ([]byte, error) {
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
