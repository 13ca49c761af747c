package restic

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"os/exec"
	"path"
	"strings"

	"github.com/pkg/sftp"
)

// openTargetPath is where restic finds the directory that openTarget returns. restic creates missing directories. With
// the target's own path, it would continue on the node's disk after an unmount, and later backups would follow it.
const openTargetPath = "/proc/self/fd/3"

var errNoDirectory = errors.New("the directory in spec.backups.repository does not exist: " +
	"mount it, or create it if there are no backups yet")

// openTarget opens the directory of a local target.
func (r *Repo) openTarget(ctx context.Context) (*os.File, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, probeTimeout, errNoResponse)
	defer cancel()
	dir, err := withDeadline(ctx, r.cache, os.Open)(r.localTarget)
	if errors.Is(err, fs.ErrNotExist) {
		err = errNoDirectory
	}
	if err != nil {
		return nil, r.targetError(err)
	}
	return dir, nil
}

// directory is a repository in a file system, on this machine or behind SFTP.
type directory struct {
	target, path string
	stat         func(string) (fs.FileInfo, error)
	readDir      func(string) ([]fs.DirEntry, error)
	unlink       func(string) error
	disconnect   func()
}

func (d *directory) hasConfig(context.Context) (bool, error) {
	_, err := d.stat(path.Join(d.path, "config"))
	if !errors.Is(err, fs.ErrNotExist) {
		return err == nil, err
	}
	info, err := d.stat(d.target)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !info.IsDir() {
		return false, errNoDirectory
	}
	return false, err
}

func (d *directory) list(ctx context.Context, dir string) (names []string, err error) {
	entries, err := d.readDir(path.Join(d.path, dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, entry := range entries {
		below := []string{entry.Name()}
		if entry.IsDir() {
			if below, err = d.list(ctx, path.Join(dir, entry.Name())); err != nil {
				return nil, err
			}
		}
		names = append(names, below...)
	}
	return names, nil
}

func (d *directory) remove(_ context.Context, dir, name string) error {
	return d.unlink(path.Join(d.path, dir, name))
}

func (d *directory) close() { d.disconnect() }

func (r *Repo) localStorage(target, path string) storage {
	return func(ctx context.Context) (files, error) {
		remove := withDeadline(ctx, r.cache, func(name string) (any, error) { return nil, os.Remove(name) })
		return &directory{
			target:  target,
			path:    path,
			stat:    withDeadline(ctx, r.cache, os.Stat),
			readDir: withDeadline(ctx, r.cache, os.ReadDir),
			unlink: func(name string) error {
				_, err := remove(name)
				return err
			},
			disconnect: func() {},
		}, nil
	}
}

// sshOptions make ssh use nothing of the node's own, and never ask or wait for long.
var sshOptions = []string{
	"BatchMode=yes", "IdentitiesOnly=yes", "IdentityAgent=none", "PreferredAuthentications=publickey",
	"StrictHostKeyChecking=yes", "GlobalKnownHostsFile=/dev/null", "UpdateHostKeys=no", "CheckHostIP=no",
	"ConnectTimeout=20", "ServerAliveInterval=15", "LogLevel=ERROR",
}

func (r *Repo) configureSFTP(target, own url.URL) (storage, error) {
	key, keyErr := r.credentialFile(keySSH)
	hosts, hostsErr := r.credentialFile(keyKnownHosts)
	if err := cmp.Or(keyErr, hostsErr); err != nil {
		return nil, err
	}
	args := []string{"-F", "/dev/null", "-i", key, "-oUserKnownHostsFile=" + hosts}
	for _, option := range sshOptions {
		args = append(args, "-o"+option)
	}
	args = append(args, "-l", own.User.Username(), "-p", cmp.Or(own.Port(), "22"), "-s", "--", own.Hostname(), "sftp")
	r.flags = append(r.flags, "--option=sftp.command=ssh "+strings.Join(args, " "))
	return func(ctx context.Context) (files, error) {
		err := r.checkHost(ctx)
		if err != nil {
			return nil, err
		}
		client, disconnect, err := dialSFTP(ctx, args)
		if err != nil {
			return nil, err
		}
		return &directory{
			target:     target.Path,
			path:       own.Path,
			stat:       client.Stat,
			readDir:    func(dir string) ([]fs.DirEntry, error) { return dirEntries(client.ReadDir(dir)) },
			unlink:     client.Remove,
			disconnect: disconnect,
		}, nil
	}, nil
}

func dirEntries(infos []fs.FileInfo, err error) (entries []fs.DirEntry, _ error) {
	for _, info := range infos {
		entries = append(entries, fs.FileInfoToDirEntry(info))
	}
	return entries, err
}

// dialSFTP connects through ssh, exactly as restic does.
func dialSFTP(ctx context.Context, args []string) (client *sftp.Client, disconnect func(), err error) {
	var stderr bytes.Buffer
	ssh := exec.CommandContext(ctx, "ssh", args...)
	ssh.Env, ssh.Stderr = inheritedEnvironment(), &stderr
	in, inErr := ssh.StdinPipe()
	out, outErr := ssh.StdoutPipe()
	if err := cmp.Or(inErr, outErr); err != nil {
		return nil, nil, err
	}
	if err := ssh.Start(); err != nil {
		return nil, nil, fmt.Errorf("%w: install OpenSSH's client", err)
	}
	stop := func() {
		_ = ssh.Process.Kill()
		_ = ssh.Wait()
	}
	if client, err = sftp.NewClientPipe(out, in); err != nil {
		stop()
		lines := strings.Split(strings.TrimSpace(stderr.String()), "\n")
		return nil, nil, fmt.Errorf("%s: check the server, and the keys %s and %s of the Secret",
			cmp.Or(strings.TrimRight(lines[len(lines)-1], "."), err.Error()), keySSH, keyKnownHosts)
	}
	return client, func() { stop(); _ = client.Close() }, nil
}
