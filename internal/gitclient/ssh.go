package gitclient

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/skeema/knownhosts"
	"golang.org/x/crypto/ssh"
)

// DefaultKeyFiles are the keys in ~/.ssh that ssh tries, in order.
var DefaultKeyFiles = []string{"id_ed25519", "id_ecdsa", "id_rsa"}

// SSH is a repository that is reached over SSH.
type SSH struct {
	Address    string // host:port
	Path       string // absolute, or relative to the user's home
	User       string
	Keys       []ssh.Signer
	KnownHosts *knownhosts.HostKeyDB // the host key is always checked
	Dial       func(ctx context.Context, network, address string) (net.Conn, error)
}

// DialSSH connects to a repository. The caller must close the connection.
func DialSSH(ctx context.Context, s SSH, version Version) (*Conn, error) {
	if strings.HasPrefix(s.Path, "-") {
		return nil, errors.New("the path of the repository would be taken for an option")
	}
	tcp, err := s.Dial(ctx, "tcp", s.Address)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", s.Address, err)
	}
	context.AfterFunc(ctx, func() { tcp.Close() })
	c, err := s.startUploadPack(tcp, version)
	if err != nil {
		tcp.Close()
	}
	return c, err
}

func (s SSH) startUploadPack(tcp net.Conn, version Version) (*Conn, error) {
	secure, channels, requests, err := ssh.NewClientConn(tcp, s.Address, &ssh.ClientConfig{
		User:            s.User,
		Auth:            []ssh.AuthMethod{ssh.PublicKeys(s.Keys...)},
		HostKeyCallback: s.KnownHosts.HostKeyCallback(),
		// A host with several keys might otherwise present one that is not listed.
		HostKeyAlgorithms: s.KnownHosts.HostKeyAlgorithms(s.Address),
	})
	if err != nil {
		return nil, err
	}
	session, err := ssh.NewClient(secure, channels, requests).NewSession()
	if err != nil {
		return nil, err
	}
	in, inErr := session.StdinPipe()
	out, outErr := session.StdoutPipe()
	messages, messagesErr := session.StderrPipe()
	if version == Version2 {
		_ = session.Setenv("GIT_PROTOCOL", "version=2") // a host may refuse variables
	}
	startErr := session.Start("git-upload-pack '" + strings.ReplaceAll(s.Path, "'", `'\''`) + "'")
	if err := errors.Join(inErr, outErr, messagesErr, startErr); err != nil {
		return nil, err
	}
	responses := bufio.NewReader(out)
	if _, err := responses.Peek(1); err != nil {
		if errors.As(session.Wait(), new(*ssh.ExitError)) { // the host has refused the command, and says why
			return nil, withMessage(ErrNotFound, messages)
		}
		return nil, io.ErrUnexpectedEOF
	}
	send := func(command []byte) (io.Reader, error) {
		_, err := in.Write(command)
		return responses, err
	}
	return &Conn{advertisement: responses, refs: newRefs(), send: send, closers: []io.Closer{secure}}, nil
}

// IsKeyRefused reports whether an error of DialSSH means that the host accepts none of the keys.
func IsKeyRefused(err error) bool { return strings.Contains(err.Error(), "unable to authenticate") }
