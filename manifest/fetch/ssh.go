package fetch

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/go-git/go-git/v5/plumbing/format/pktline"
	"github.com/go-git/go-git/v5/plumbing/protocol/packp"
	"github.com/go-git/go-git/v5/plumbing/transport"
	gitssh "github.com/go-git/go-git/v5/plumbing/transport/ssh"
	"github.com/skeema/knownhosts"
	"golang.org/x/crypto/ssh"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
)

// sshUploadPack runs git-upload-pack over SSH. go-git's own transport can neither check addresses nor be canceled.
type sshUploadPack struct {
	net.Conn
	in  io.WriteCloser
	out io.Reader
}

// connectSSH may put files into dir. The connection closes when ctx is done.
func (s *session) connectSSH(ctx context.Context, dir string) (uploadPack, error) {
	address := net.JoinHostPort(s.url.Hostname(), cmp.Or(s.url.Port(), "22"))
	config, err := s.sshConfig(address, dir)
	if err != nil {
		return nil, err
	}
	conn, err := s.rule.Dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	secure, channels, requests, err := ssh.NewClientConn(conn, address, config)
	switch {
	case knownhosts.IsHostKeyChanged(err), knownhosts.IsHostUnknown(err):
		return nil, remote.Unavailable(remote.HostOf(s.URL), "its SSH host key is not in known_hosts")
	case err != nil && strings.Contains(err.Error(), "unable to authenticate"):
		return nil, s.denied()
	case err != nil:
		return nil, err
	}
	command, err := ssh.NewClient(secure, channels, requests).NewSession()
	if err != nil {
		return nil, err
	}
	in, inErr := command.StdinPipe()
	out, outErr := command.StdoutPipe()
	name := s.url.Path
	if !strings.Contains(s.URL, ":/") || strings.HasPrefix(name, "/~") { // relative to the user's home
		name = strings.TrimPrefix(name, "/")
	}
	if strings.ContainsAny(name, "'\n") || strings.HasPrefix(name, "-") {
		return nil, remote.Errorf(object.CodeInvalidValue, "%s is not a valid address of a repository", s.Ref)
	}
	return &sshUploadPack{conn, in, out}, errors.Join(inErr, outErr, command.Start("git-upload-pack '"+name+"'"))
}

func (s *session) sshConfig(address, dir string) (*ssh.ClientConfig, error) {
	home, _ := os.UserHomeDir()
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
	signers, err := s.sshKeys(home)
	return &ssh.ClientConfig{
		User:              cmp.Or(s.url.User.Username(), "git"),
		Auth:              []ssh.AuthMethod{ssh.PublicKeys(signers...)},
		HostKeyCallback:   hosts.HostKeyCallback(),
		HostKeyAlgorithms: hosts.HostKeyAlgorithms(address),
	}, err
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
	for _, name := range []string{"id_ed25519", "id_ecdsa", "id_rsa"} {
		if keys, err := gitssh.NewPublicKeysFromFile("", filepath.Join(home, ".ssh", name), ""); err == nil {
			signers = append(signers, keys.Signer)
		}
	}
	return signers, nil
}

func (u *sshUploadPack) AdvertisedReferencesContext(context.Context) (*packp.AdvRefs, error) {
	refs := packp.NewAdvRefs()
	err := refs.Decode(u.out)
	if errors.Is(err, packp.ErrEmptyInput) || errors.Is(err, packp.ErrEmptyAdvRefs) {
		return nil, transport.ErrRepositoryNotFound
	}
	transport.FilterUnsupportedCapabilities(refs.Capabilities)
	return refs, err
}

func (u *sshUploadPack) UploadPack(_ context.Context, r *packp.UploadPackRequest) (*packp.UploadPackResponse, error) {
	if err := errors.Join(r.UploadRequest.Encode(u.in), pktline.NewEncoder(u.in).EncodeString("done\n")); err != nil {
		return nil, err
	}
	response := packp.NewUploadPackResponse(r)
	return response, response.Decode(io.NopCloser(u.out))
}
