package gitsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/go-git/go-git/v5/plumbing/transport"
	githttp "github.com/go-git/go-git/v5/plumbing/transport/http"
	gitssh "github.com/go-git/go-git/v5/plumbing/transport/ssh"
	"github.com/skeema/knownhosts"
	"golang.org/x/crypto/ssh"

	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// httpAuth returns the credentials for http(s), nil if none are configured: a public repository needs none.
func (s *remoteRepository) httpAuth() (transport.AuthMethod, error) {
	token := s.Token.Reveal()
	if s.TokenFile != "" {
		text, err := os.ReadFile(s.TokenFile)
		if err != nil {
			return nil, fmt.Errorf("read the token for %s: %w", s.location, err)
		}
		token = strings.TrimSpace(string(text))
	}
	user := s.location.user
	name, rest, hasColon := strings.Cut(token, ":")
	s.isTokenAmbiguous = hasColon && (user == "" || user == name)
	if s.isTokenAmbiguous && !s.isTokenWhole {
		user, token = name, rest
	}
	token = cmp.Or(token, s.location.password.Reveal())
	if token == "" {
		token, user = user, "" // https://TOKEN@host/path
	}
	if token == "" {
		return nil, nil
	}
	return &githttp.BasicAuth{Username: cmp.Or(user, remote.TokenUser(s.location.host)), Password: token}, nil
}

// connectSSH prepares a connection whose host key is always checked against known_hosts. go-git sets no deadline for
// the SSH handshake, so go-git is pointed at a local relay, which closes when ctx is done.
func (s *remoteRepository) connectSSH(ctx context.Context) (connection, error) {
	host, port := s.location.host, "22"
	if h, p, err := net.SplitHostPort(s.location.host); err == nil {
		host, port = h, p
	}
	target := net.JoinHostPort(strings.Trim(host, "[]"), port)
	auth, err := s.sshAuth(target)
	if err != nil {
		return connection{}, err
	}
	relayed, stop, err := startRelay(ctx, target)
	if err != nil {
		return connection{}, err
	}
	return connection{
		url:       "git@" + relayed + ":" + s.location.path,
		auth:      auth,
		close:     stop,
		relayAddr: relayed,
	}, nil
}

// sshAuth returns an auth method that verifies the host key. It uses the key file, or the SSH agent if there is no key
// file.
func (s *remoteRepository) sshAuth(target string) (gitssh.AuthMethod, error) {
	user := cmp.Or(s.location.user, "git")
	hosts, err := s.hostKeys()
	if err != nil {
		return nil, err
	}
	check := hosts.HostKeyCallback()
	helper := gitssh.HostKeyCallbackHelper{
		// Only ask for the key types in known_hosts: a host with several keys might present one that is not listed.
		HostKeyAlgorithms: hosts.HostKeyAlgorithms(target),
		// The connection goes through the relay, but the key belongs to the host behind it.
		HostKeyCallback: func(_ string, _ net.Addr, key ssh.PublicKey) error {
			return check(target, &net.TCPAddr{IP: net.IPv4zero}, key)
		},
	}
	file := s.keyFile()
	if file == "" {
		agent, err := gitssh.NewSSHAgentAuth(user)
		if err != nil {
			return nil, fmt.Errorf("%s: no SSH key: configure one, or run ssh-agent: %w", s.location, err)
		}
		agent.HostKeyCallbackHelper = helper
		return agent, nil
	}
	keys, err := gitssh.NewPublicKeysFromFile(user, file, "")
	if err != nil {
		return nil, fmt.Errorf("%s: read the SSH key %s: %w", s.location, file, err)
	}
	keys.HostKeyCallbackHelper = helper
	return keys, nil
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
		return nil, fmt.Errorf("%s: host keys are always checked, but there is no known_hosts (tried %s): "+
			"create one with `ssh-keyscan`, and verify the key against the published fingerprint",
			s.location, strings.Join(files, ", "))
	}
	db, err := knownhosts.NewDB(existing...)
	if err != nil {
		return nil, fmt.Errorf("%s: read known_hosts: %w", s.location, err)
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
	for _, name := range []string{"id_ed25519", "id_ecdsa", "id_rsa"} {
		file := filepath.Join(home, ".ssh", name)
		if _, err := os.Stat(file); err == nil {
			return file
		}
	}
	return ""
}

// startRelay listens on a loopback port and forwards one connection to target, until ctx is done, one side closes
// or stop is called. stop waits for the relay's goroutines to exit.
func startRelay(ctx context.Context, target string) (addr string, stop func(), err error) {
	upstream, err := dialTCP(ctx, target)
	if err != nil {
		return "", nil, &unreachableError{fmt.Errorf("connect to %s: %w", target, err)}
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, errors.Join(fmt.Errorf("relay to %s: %w", target, err), upstream.Close())
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		<-ctx.Done()
		listener.Close()
		upstream.Close()
	})
	running.Go(func() {
		defer cancel()
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		listener.Close()
		context.AfterFunc(ctx, func() { conn.Close() })
		running.Go(func() {
			defer cancel()
			_, _ = io.Copy(upstream, conn)
		})
		_, _ = io.Copy(conn, upstream)
	})
	return listener.Addr().String(), func() {
		cancel()
		running.Wait()
	}, nil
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
	case strings.Contains(text, "unable to authenticate"):
		return "; the server does not accept the key"
	}
	return ""
}

func isNetworkError(err error) bool {
	var network net.Error
	return errors.As(err, &network) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF)
}
