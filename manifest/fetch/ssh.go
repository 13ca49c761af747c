package fetch

import (
	"cmp"
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"

	gitssh "github.com/go-git/go-git/v5/plumbing/transport/ssh"
	"github.com/skeema/knownhosts"
	"golang.org/x/crypto/ssh"

	"github.com/mainstay-cluster/mainstay/internal/gitclient"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// dialSSH may put files into dir.
func (s *session) dialSSH(ctx context.Context, dir string) (_ *gitclient.Conn, err error) {
	repository := gitclient.SSH{
		Address: net.JoinHostPort(s.url.Hostname(), cmp.Or(s.url.Port(), "22")),
		Path:    s.url.Path,
		User:    cmp.Or(s.url.User.Username(), "git"),
		Dial:    s.rule.Dial,
	}
	if !strings.Contains(s.URL, ":/") || strings.HasPrefix(repository.Path, "/~") { // relative to the user's home
		repository.Path = strings.TrimPrefix(repository.Path, "/")
	}
	if strings.ContainsAny(repository.Path, "'\n") || strings.HasPrefix(repository.Path, "-") {
		return nil, remote.Errorf(object.CodeInvalidValue, "%s is not a valid address of a repository", s.Ref)
	}
	home, _ := os.UserHomeDir()
	if repository.KnownHosts, err = s.knownHosts(home, dir); err != nil {
		return nil, err
	}
	if repository.Keys, err = s.sshKeys(home); err != nil {
		return nil, err
	}
	conn, err := gitclient.DialSSH(ctx, repository, gitclient.Version0)
	switch {
	case knownhosts.IsHostKeyChanged(err), knownhosts.IsHostUnknown(err):
		return nil, remote.Unavailable(remote.HostOf(s.URL), "its SSH host key is not in known_hosts")
	case err != nil && gitclient.IsKeyRefused(err):
		return nil, s.denied()
	}
	return conn, err
}

func (s *session) knownHosts(home, dir string) (*knownhosts.HostKeyDB, error) {
	known := s.secret["known_hosts"]
	if known == nil {
		own, _ := os.ReadFile(filepath.Join(home, ".ssh", "known_hosts"))
		system, _ := os.ReadFile("/etc/ssh/ssh_known_hosts")
		known = append(append(own, '\n'), system...)
	}
	file := filepath.Join(dir, "known_hosts")
	if err := os.WriteFile(file, known, 0o600); err != nil {
		return nil, err
	}
	hosts, err := knownhosts.NewDB(file)
	if err != nil {
		return nil, remote.Errorf(object.CodeInvalidValue, "%s: known_hosts is not valid", s.Ref)
	}
	return hosts, nil
}

func (s *session) sshKeys(home string) (signers []ssh.Signer, err error) {
	if key := s.secret.first("identity", "sshPrivateKey"); key != nil {
		keys, err := gitssh.NewPublicKeys("", key, s.secret.text("password"))
		if err != nil {
			return nil, remote.Errorf(object.CodeInvalidValue, "%s: the SSH key is not valid", s.Ref)
		}
		return []ssh.Signer{keys.Signer}, nil
	}
	if !s.userConfig {
		return nil, s.denied()
	}
	if agent, err := gitssh.NewSSHAgentAuth("git"); err == nil {
		signers, _ = agent.Callback() // the files below may do
	}
	for _, name := range gitclient.DefaultKeyFiles {
		if keys, err := gitssh.NewPublicKeysFromFile("", filepath.Join(home, ".ssh", name), ""); err == nil {
			signers = append(signers, keys.Signer)
		}
	}
	return signers, nil
}
