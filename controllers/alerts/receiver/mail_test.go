package receiver

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/http/httptest"
	"net/mail"
	"net/textproto"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/redact"
)

// mailServer is an SMTP server for one session.
type mailServer struct {
	tls      *tls.Config
	implicit bool
	offers   []string // its extensions
	commands []string // without EHLO; each begins with "tls " if it was encrypted
	data     string
}

func (s *mailServer) serve(conn net.Conn) {
	prefix := ""
	if s.implicit {
		conn, prefix = tls.Server(conn, s.tls), "tls "
	}
	text := textproto.NewConn(conn)
	defer func() { io.Copy(io.Discard, conn) }()
	for response := "220 ready"; text.PrintfLine("%s", response) == nil; {
		if response == "220 go ahead" {
			conn, prefix = tls.Server(conn, s.tls), "tls "
			text = textproto.NewConn(conn)
		}
		line, err := text.ReadLine()
		if err != nil {
			return
		}
		if !strings.HasPrefix(line, "EHLO") {
			s.commands = append(s.commands, prefix+line)
		}
		response = s.respond(text, line)
	}
}

func (s *mailServer) respond(text *textproto.Conn, line string) string {
	switch verb, _, _ := strings.Cut(line, " "); {
	case verb == "EHLO":
		return "250-" + strings.Join(append([]string{"hello"}, s.offers...), "\r\n250-") + "\r\n250 HELP"
	case verb == "STARTTLS":
		return "220 go ahead"
	case line == "AUTH LOGIN", line == encode("ada"):
		return "334 " + encode("more")
	case verb == "AUTH", line == encode("p@ss"):
		return "235 welcome"
	case strings.Contains(line, "gone@"):
		return "550 no such user"
	case strings.Contains(line, "busy@"):
		return "451 try later"
	case verb == "DATA":
		text.PrintfLine("354 go ahead")
		data, _ := text.ReadDotBytes()
		s.data = string(data)
	case verb == "QUIT":
		return "221 bye"
	}
	return "250 ok"
}

func encode(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

// certificateForExampleCom returns the two sides of a TLS connection.
func certificateForExampleCom(t *testing.T) (server, client *tls.Config) {
	s := httptest.NewTLSServer(nil)
	t.Cleanup(s.Close)
	client = &tls.Config{RootCAs: x509.NewCertPool()}
	client.RootCAs.AddCert(s.Certificate())
	return &tls.Config{Certificates: s.TLS.Certificates, SessionTicketsDisabled: true}, client
}

func TestMailSessions(t *testing.T) {
	serverTLS, clientTLS := certificateForExampleCom(t)
	const (
		login    = "://ada:p%40ss@example.com?from=a@b.c&to=ops+x@b.c"
		relay    = "smtp://example.com:25?tls=false&from=a@b.c&to="
		envelope = "tls MAIL FROM:<a@b.c> tls RCPT TO:<ops+x@b.c> tls DATA tls QUIT]"
	)
	for _, tc := range []struct{ address, offers, want string }{
		{"smtp" + login, "STARTTLS,AUTH LOGIN PLAIN", "[STARTTLS tls AUTH PLAIN " + encode("\x00ada\x00p@ss") + " " +
			envelope},
		{"smtps" + login, "AUTH LOGIN", "[tls AUTH LOGIN tls " + encode("ada") + " tls " + encode("p@ss") + " " +
			envelope},
		{"smtp" + login, "AUTH PLAIN", "[] it does not offer STARTTLS"},
		{relay + "gone@b.c,d@b.c", "X", "[MAIL FROM:<a@b.c> RCPT TO:<gone@b.c> RCPT TO:<d@b.c> DATA QUIT]"},
		{relay + "gone@b.c", "X", "[MAIL FROM:<a@b.c> RCPT TO:<gone@b.c>] it rejected every recipient"},
		{relay + "d@b.c&to=busy@b.c", "X", "[MAIL FROM:<a@b.c> RCPT TO:<d@b.c> RCPT TO:<busy@b.c>] it rejected a"},
	} {
		server := &mailServer{tls: serverTLS, offers: strings.Split(tc.offers, ",")}
		server.implicit = strings.HasPrefix(tc.address, "smtps")
		target := Target{Type: "email", Address: redact.NewSecret(tc.address), tls: clientTLS}
		err := exchange(t, target, messageOf(firing("1")), server.serve)
		got := fmt.Sprint(server.commands, " ", err)
		if !strings.HasPrefix(got, tc.want) || strings.HasSuffix(tc.want, "]") != (err == nil) {
			t.Errorf("%s:\n got %s\nwant %s", tc.address, got, tc.want)
		}
	}
}

func TestMailNeedsTrustedCertificate(t *testing.T) {
	serverTLS, _ := certificateForExampleCom(t)
	server := &mailServer{tls: serverTLS, offers: []string{"STARTTLS", "AUTH PLAIN"}}
	target := Target{Type: "email", Address: redact.NewSecret("smtp://ada:p@example.com?from=a@b.c&to=d@b.c")}
	target.tls = &tls.Config{RootCAs: x509.NewCertPool()}
	if err := exchange(t, target, messageOf(firing("1")), server.serve); err == nil || len(server.commands) != 1 {
		t.Errorf("commands %v, error %v", server.commands, err)
	}
}

func TestMailHasStableIDAndNoInjectedHeader(t *testing.T) {
	server, m := &mailServer{}, messageOf(firing("1"))
	target := Target{Type: "email", Address: redact.NewSecret("smtp://example.com?tls=false&from=a@b.c&to=d@b.c,e@b.c")}
	if err := exchange(t, target, m, server.serve); err != nil {
		t.Fatal(err)
	}
	parsed, err := mail.ReadMessage(strings.NewReader(server.data))
	if err != nil {
		t.Fatal(err)
	}
	subject, _ := new(mime.WordDecoder).DecodeHeader(parsed.Header.Get("Subject"))
	body, _ := io.ReadAll(quotedprintable.NewReader(parsed.Body))
	to, _ := parsed.Header.AddressList("To")
	if subject != "✗ prod: Down: web → <!here> @everyone [a](b) *c* Bcc: x" || parsed.Header.Get("Bcc") != "" ||
		parsed.Header.Get("Message-ID") != "<"+m.ID()+"@b.c>" || len(to) != 2 ||
		!strings.Contains(string(body), "Log: https://ui/#/logs?a=1&b=2") {
		t.Errorf("got:\n%s", server.data)
	}
}
