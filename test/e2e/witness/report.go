package main

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// report responds with one fact on each line. The parameter "peer" lists addresses to connect to.
func report(w http.ResponseWriter, r *http.Request) {
	reportProcess(w)
	reportLimits(w)
	for _, root := range []string{"/seed", "/cache", "/mnt", "/etc/app", "/etc/app.conf", "/etc/banner", "/dev/extra"} {
		reportFiles(w, root)
	}
	secrets, _ := filepath.Glob("/run/secrets/*")
	for _, name := range secrets { // docker-compose 1 ignores their mode
		fmt.Fprintf(w, "secret %s: %q\n", name, read(name))
	}
	reportMounts(w)
	reportPeers(w, r.URL.Query()["peer"])
}

func read(name string) string {
	content, _ := os.ReadFile(name)
	return strings.TrimSpace(string(content))
}

// reportLines reports the lines of a file that begin with one of the prefixes.
func reportLines(w io.Writer, name string, prefixes ...string) {
	for line := range strings.Lines(read(name)) {
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(line, prefix) }) {
			fmt.Fprintln(w, strings.Join(strings.Fields(line), " "))
		}
	}
}

func reportProcess(w io.Writer) {
	for _, variable := range slices.Sorted(slices.Values(os.Environ())) {
		// docker-compose 1 adds a hint for Swarm to a container that it replaces.
		if !strings.HasPrefix(variable, "HOSTNAME=") && !strings.HasPrefix(variable, "affinity:") {
			fmt.Fprintf(w, "variable %q\n", variable)
		}
	}
	if os.Getenv("NAMED") != "" { // otherwise the name is random
		name, _ := os.Hostname()
		fmt.Fprintln(w, "hostname", name, os.Getenv("HOSTNAME"))
	}
	dir, _ := os.Getwd()
	fmt.Fprintf(w, "arguments %q\ndirectory %s\nfirst process %s\n", os.Args, dir, read("/proc/1/comm"))
	reportLines(w, "/proc/self/status", "Uid", "Gid", "Groups", "CapEff", "CapBnd", "NoNewPrivs", "Seccomp:", "Umask")
	for _, name := range []string{"core/somaxconn", "ipv4/ip_unprivileged_port_start", "ipv4/ping_group_range"} {
		fmt.Fprintln(w, "sysctl", name, strings.Fields(read("/proc/sys/net/"+name)))
	}
}

// reportLimits reports the limits of both cgroup versions. Without a declared limit, a node sets its own for processes
// and open files, so those count only if $LIMITED is set.
func reportLimits(w io.Writer) {
	names := []string{"memory/memory.limit_in_bytes", "cpu/cpu.cfs_quota_us", "memory.max", "cpu.max"}
	if os.Getenv("LIMITED") != "" {
		names = append(names, "pids/pids.max", "pids.max")
		reportLines(w, "/proc/"+fmt.Sprint(os.Getpid())+"/limits", "Max processes", "Max locked memory")
	}
	for _, name := range names {
		fmt.Fprintln(w, "limit", name, read("/sys/fs/cgroup/"+name))
	}
}

func reportFiles(w io.Writer, root string) {
	_ = filepath.Walk(root, func(name string, info fs.FileInfo, err error) error {
		if err != nil {
			return nil
		}
		stat, content := info.Sys().(*syscall.Stat_t), ""
		if info.Mode().IsRegular() {
			content = read(name)
		}
		fmt.Fprintf(w, "file %s %s %d:%d %d %q\n", name, info.Mode(), stat.Uid, stat.Gid, stat.Rdev, content)
		return nil
	})
}

// reportMounts reports where the container has mounts, and whether they are writable. For those in memory, it also
// reports the options.
func reportMounts(w io.Writer) {
	mounts := map[string]string{}
	for line := range strings.Lines(read("/proc/self/mounts")) {
		fields := strings.Fields(line)
		target, options := fields[1], fields[3]
		switch top, _, _ := strings.Cut(target[1:], "/"); {
		case top == "proc" || top == "sys" || target == "/dev/termination-log":
		case target == "/etc/hosts" || target == "/etc/hostname" || target == "/etc/resolv.conf":
		case target == "/dev/shm" || target == "/scratch":
			mounts[target] = fields[2] + " " + options
		default:
			mounts[target] = options[:len("rw")]
		}
	}
	for _, target := range slices.Sorted(maps.Keys(mounts)) {
		fmt.Fprintln(w, "mount", target, mounts[target])
	}
}

// reportPeers reports who responds at each address. A peer is LABEL=HOST:PORT.
func reportPeers(w io.Writer, peers []string) {
	results := make([]string, len(peers))
	var group sync.WaitGroup
	for i, peer := range peers {
		label, address, _ := strings.Cut(peer, "=")
		group.Go(func() { results[i] = "peer " + label + ": " + ask(address) })
	}
	group.Wait()
	fmt.Fprintln(w, strings.Join(results, "\n"))
}

// timeout is how long a blocked peer delays the report.
const timeout = 3 * time.Second

func ask(address string) string {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	host, _, _ := net.SplitHostPort(address)
	if _, err := net.DefaultResolver.LookupIP(ctx, "ip4", host); err != nil {
		return "unknown"
	}
	client := http.Client{Timeout: timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get("http://" + address + "/who")
	if err != nil {
		return "unreachable"
	}
	defer response.Body.Close()
	name, _ := io.ReadAll(response.Body)
	return string(name)
}
