package sockets

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/hostport"
)

// Owners names the processes that listen. It caches the names, because finding one means reading the open files of all
// processes. The zero value is ready. Safe for concurrent use.
type Owners struct {
	mu    sync.Mutex
	names map[string]string // by inode; guarded by mu
}

// List returns a user for each socket of Listening.
func (o *Owners) List() (users hostport.Users, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	all, err := Listening()
	if err != nil {
		return nil, err
	}
	processes := sync.OnceValue(processesByInode)
	names := map[string]string{"0": hostport.Kernel}
	for _, s := range all {
		name := cmp.Or(names[s.inode], o.names[s.inode])
		if name == "" {
			name = processName(processes()[s.inode])
		}
		names[s.inode] = name
		users = append(users, hostport.User{Address: s.Address, Port: s.PortProtocol(), Name: name})
	}
	o.names = names
	return users, nil
}

// processesByInode returns the directory in /proc of a process that has each socket. It omits processes that exit in
// the meantime, or that this process may not inspect.
func processesByInode() map[string]string {
	processes := map[string]string{}
	files, _ := filepath.Glob("/proc/[0-9]*/fd/*") // the pattern is valid
	for _, file := range files {
		target, _ := os.Readlink(file)
		inode, isSocket := strings.CutPrefix(target, "socket:[")
		if isSocket {
			processes[strings.TrimSuffix(inode, "]")] = filepath.Dir(filepath.Dir(file))
		}
	}
	return processes
}

// processName names the process with a directory in /proc, which may be "". For Mainstay, it adds the subcommand.
func processName(dir string) string {
	if dir == "" {
		return hostport.Unknown
	}
	comm, _ := os.ReadFile(filepath.Join(dir, "comm")) // the process may have exited
	name := cmp.Or(strings.TrimSpace(string(comm)), hostport.Unknown)
	if name != "mainstay" {
		return name
	}
	line, _ := os.ReadFile(filepath.Join(dir, "cmdline"))
	args := strings.Split(string(line), "\x00")
	if len(args) < 2 {
		return name
	}
	return strings.TrimSpace(name + " " + args[1])
}
