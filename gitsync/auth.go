package gitsync

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	gitssh "github.com/go-git/go-git/v5/plumbing/transport/ssh"
	"github.com/skeema/knownhosts"
	"golang.org/x/crypto/ssh"

	"github.com/mainstay-cluster/mainstay/internal/gitclient"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// dial starts git-upload-pack on the host. version2URL is gitclient.HTTP.Version2URL. The caller must close the result.
func (s *remoteRepository) dial(
	ctx context.Context, version gitclient.Version, version2URL string,
) (_ *gitclient.Conn, err error) {
	if s.location.kind == transportSSH {
		return s.dialSSH(ctx, version)
	}
	remote := gitclient.HTTP{URL: s.location.httpURL(), Transport: http.DefaultTransport, Version2URL: version2URL}
	if s.guard != nil {
		remote.Transport = s.guard.transport()
	}
	if remote.User, remote.Password, err = s.login(); err != nil {
		return nil, &unreachableError{err}
	}
	return gitclient.DialHTTP(ctx, remote, version)
}

// login returns the credentials for http(s). The password is "" if none is configured: a public repository needs none.
func (s *remoteRepository) login() (user, password string, _ error) {
	token := s.Token.Reveal()
	if s.TokenFile != "" {
		text, err := os.ReadFile(s.TokenFile)
		if err != nil {
			return "", "", fmt.Errorf("read the token: %w", err)
		}
		token = strings.TrimSpace(string(text))
	}
	user = s.location.user
	name, rest, hasColon := strings.Cut(token, ":")
	s.isTokenAmbiguous = hasColon && (user == "" || user == name)
	if s.isTokenAmbiguous && !s.isTokenWhole {
		user, token = name, rest
	}
	token = cmp.Or(token, s.location.password.Reveal())
	if token == "" {
		token, user = user, "" // https://TOKEN@host/path
	}
	return cmp.Or(user, remote.TokenUser(s.location.host)), token, nil
}

func (s *remoteRepository) dialSSH(ctx context.Context, version gitclient.Version) (_ *gitclient.Conn, err error) {
	host, port := s.location.host, "22"
	if h, p, err := net.SplitHostPort(s.location.host); err == nil {
		host, port = h, p
	}
	remote := gitclient.SSH{
		Address: net.JoinHostPort(strings.Trim(host, "[]"), port),
		Path:    s.location.path,
		User:    cmp.Or(s.location.user, "git"),
		Dial:    new(net.Dialer).DialContext,
	}
	if s.guard != nil {
		remote.Dial = s.guard.rule.Dial
	}
	if remote.KnownHosts, err = s.hostKeys(); err != nil {
		return nil, &unreachableError{err}
	}
	if remote.Keys, err = s.sshKeys(); err != nil {
		return nil, &unreachableError{err}
	}
	return gitclient.DialSSH(ctx, remote, version)
}

// sshKeys returns the key in the key file, or those of the SSH agent if there is no key file.
func (s *remoteRepository) sshKeys() ([]ssh.Signer, error) {
	file := s.keyFile()
	if file == "" {
		agent, err := gitssh.NewSSHAgentAuth("git")
		if err != nil {
			return nil, fmt.Errorf("no SSH key: configure one, or run ssh-agent: %w", err)
		}
		return agent.Callback()
	}
	keys, err := gitssh.NewPublicKeysFromFile("", file, "")
	if err != nil {
		return nil, fmt.Errorf("read the SSH key %s: %w", file, err)
	}
	return []ssh.Signer{keys.Signer}, nil
}

// hostKeys reads the configured known_hosts file or, if there is none, the files that ssh reads by default.
func (s *remoteRepository) hostKeys() (*knownhosts.HostKeyDB, error) {
	files := []string{"/etc/ssh/ssh_known_hosts"}
	if s.KnownHosts != "" {
		files = []string{s.KnownHosts}
	} else if home, err := os.UserHomeDir(); err == nil {
		files = slices.Insert(files, 0, filepath.Join(home, ".ssh", "known_hosts"))
	}
	var existing []string
	for _, file := range files {
		if _, err := os.Stat(file); err == nil {
			existing = append(existing, file)
		}
	}
	if len(existing) == 0 {
		return nil, fmt.Errorf("host keys are always checked, but there is no known_hosts (tried %s): "+
			"create one with `ssh-keyscan`, and verify the key against the published fingerprint",
			strings.Join(files, ", "))
	}
	db, err := knownhosts.NewDB(existing...)
	if err != nil {
		return nil, fmt.Errorf("read known_hosts: %w", err)
	}
	return db, nil
}

// keyFile returns the configured key file, else the first one that ssh itself would try; "" if there is none.
func (s *remoteRepository) keyFile() string {
	if s.SSHKey != "" {
		return s.SSHKey
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return ""
	}
	for _, name := range gitclient.DefaultKeyFiles {
		file := filepath.Join(home, ".ssh", name)
		if _, err := os.Stat(file); err == nil {
			return file
		}
	}
	return ""
}

// sshRemedy returns what to do about an SSH error, "" for any other error.
func sshRemedy(err error) string {
	switch text := err.Error(); {
	case strings.Contains(text, "key mismatch"):
		return "; THE HOST KEY DOES NOT MATCH known_hosts: this could be a man-in-the-middle attack; " +
			"verify the key before you change known_hosts"
	case strings.Contains(text, "key is unknown"), strings.Contains(text, "no common algorithm for host key"):
		return "; the host key is not in known_hosts: " +
			"add it with `ssh-keyscan`, and verify it against the published fingerprint"
	case gitclient.IsKeyRefused(err):
		return "; the server does not accept the key"
	}
	return ""
}
