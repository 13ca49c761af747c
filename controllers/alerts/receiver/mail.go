package receiver

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"net/smtp"
	"net/textproto"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"
)

const (
	mailMaxBytes   = 200_000
	mailMaxEntries = 100
	// mailMaxResponse limits all that a mail server may send, because net/smtp reads lines of any length.
	mailMaxResponse = 1 << 20
)

// mailAddress is the parsed form of smtp://USER:PASSWORD@HOST:PORT?from=ADDRESS&to=ADDRESS,ADDRESS.
type mailAddress struct {
	host, port string
	user       *url.Userinfo // nil for no authentication
	implicit   bool          // TLS from the first byte, instead of STARTTLS
	plainText  bool          // no TLS at all
	from       *mail.Address
	to         []*mail.Address
}

func parseMailAddress(text string) (*mailAddress, error) {
	u, err := url.Parse(strings.TrimSpace(text))
	if err != nil || u.Hostname() == "" || u.Scheme != "smtp" && u.Scheme != "smtps" {
		return nil, errorf("the address is not of the form smtp://USER:PASSWORD@HOST:PORT?from=…&to=…, or smtps://…: " +
			"percent-encode special characters in the password")
	}
	query, err := url.ParseQuery(strings.ReplaceAll(u.RawQuery, "+", "%2B")) // as in ops+alerts@example.com
	a := &mailAddress{host: u.Hostname(), port: cmp.Or(u.Port(), "587"), user: u.User}
	a.implicit = u.Scheme == "smtps"
	if a.implicit {
		a.port = cmp.Or(u.Port(), "465")
	}
	a.plainText = query.Get("tls") == "false"
	if a.plainText && (a.user != nil || a.implicit) {
		return nil, errorf("the address has tls=false, which works only with smtp:// and without a password")
	}
	var fromErr, toErr error
	a.from, fromErr = mail.ParseAddress(query.Get("from"))
	a.to, toErr = mail.ParseAddressList(strings.Join(query["to"], ","))
	if errors.Join(err, fromErr, toErr) != nil || len(a.to) == 0 {
		return nil, errorf("the address needs a valid sender and recipients: end it with ?from=ADDRESS&to=ADDRESS")
	}
	return a, nil
}

func (t Target) sendMail(ctx context.Context, m Message) error {
	a, err := parseMailAddress(t.Address.Reveal())
	if err != nil {
		return err
	}
	dial := t.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	conn, err := dial(ctx, "tcp", net.JoinHostPort(a.host, a.port))
	if err != nil {
		return explain(err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	config := cmp.Or(t.tls.Clone(), &tls.Config{})
	config.ServerName = a.host
	if err := a.submit(limitedConn{conn, io.LimitReader(conn, mailMaxResponse)}, config, m); err != nil {
		return explain(cmp.Or(ctx.Err(), err))
	}
	return nil
}

type limitedConn struct {
	net.Conn
	reader io.Reader
}

func (c limitedConn) Read(p []byte) (int, error) { return c.reader.Read(p) }

// submit holds one SMTP session.
func (a *mailAddress) submit(conn net.Conn, config *tls.Config, m Message) error {
	if a.implicit {
		conn = tls.Client(conn, config)
	}
	client, err := smtp.NewClient(conn, a.host)
	if err != nil {
		return rejected("the connection", err)
	}
	name, _ := os.Hostname() // some relays reject the default, which is localhost
	if err := client.Hello(cmp.Or(name, "localhost")); err != nil {
		return rejected("the greeting", err)
	}
	if err := a.secure(client, config); err != nil {
		return err
	}
	if err := a.addEnvelope(client); err != nil {
		return err
	}
	if err := writeData(client, a.compose(m)); err != nil {
		return rejected("the message", err)
	}
	_ = client.Quit() // the server has accepted the message, so it must not be sent again
	return nil
}

// secure starts TLS, and logs in.
func (a *mailAddress) secure(client *smtp.Client, config *tls.Config) error {
	if !a.implicit && !a.plainText {
		if offered, _ := client.Extension("STARTTLS"); !offered {
			return errorf("it does not offer STARTTLS: use smtps://, or add tls=false for a relay without a password")
		}
		if err := client.StartTLS(config); err != nil {
			return rejected("STARTTLS", err)
		}
	}
	if a.user == nil {
		return nil
	}
	password, _ := a.user.Password()
	auth := smtp.PlainAuth("", a.user.Username(), password, a.host)
	if _, offered := client.Extension("AUTH"); !slices.Contains(strings.Fields(strings.ToUpper(offered)), "PLAIN") {
		auth = &loginAuth{responses: []string{a.user.Username(), password}}
	}
	return rejected("the user name or the password", client.Auth(auth))
}

// addEnvelope fails only if no recipient is accepted: one deleted mailbox must not keep alerts from the others.
func (a *mailAddress) addEnvelope(client *smtp.Client) error {
	if err := client.Mail(a.from.Address); err != nil {
		return rejected("the sender", err)
	}
	var last error
	accepted := false
	for _, to := range a.to {
		last = client.Rcpt(to.Address)
		if response, ok := errors.AsType[*textproto.Error](last); last != nil && (!ok || response.Code/100 != 5) {
			return rejected("a recipient", last) // a temporary failure, so try all of them again
		}
		accepted = accepted || last == nil
	}
	if !accepted {
		return rejected("every recipient", last)
	}
	return nil
}

func writeData(client *smtp.Client, content []byte) error {
	w, err := client.Data()
	if err != nil {
		return err
	}
	if _, err := w.Write(content); err != nil {
		return err
	}
	return w.Close()
}

// rejected reduces a negative response to its code. It returns other errors, and nil, unchanged.
func rejected(what string, err error) error {
	if response, ok := errors.AsType[*textproto.Error](err); ok {
		return errorf("it rejected %s with the code %d", what, response.Code)
	}
	return err
}

// loginAuth is the LOGIN mechanism, which Microsoft's servers offer instead of PLAIN.
type loginAuth struct{ responses []string }

func (*loginAuth) Start(*smtp.ServerInfo) (string, []byte, error) { return "LOGIN", nil, nil }

func (l *loginAuth) Next(_ []byte, more bool) ([]byte, error) {
	if !more {
		return nil, nil
	}
	if len(l.responses) == 0 {
		return nil, errorf("it supports neither AUTH PLAIN nor AUTH LOGIN")
	}
	next := l.responses[0]
	l.responses = l.responses[1:]
	return []byte(next), nil
}

func (a *mailAddress) compose(m Message) []byte {
	var to []string
	for _, address := range a.to {
		to = append(to, address.String())
	}
	var b bytes.Buffer
	for _, header := range [][2]string{
		{"From", a.from.String()},
		{"To", strings.Join(to, ",\r\n ")},
		{"Subject", strings.ReplaceAll(mime.QEncoding.Encode("utf-8", m.title()), "?= =?", "?=\r\n =?")},
		{"Date", m.Now.Format(time.RFC1123Z)},
		{"Message-ID", "<" + m.ID() + a.from.Address[strings.LastIndexByte(a.from.Address, '@'):] + ">"},
		{"Auto-Submitted", "auto-generated"},
		{"MIME-Version", "1.0"},
		{"Content-Type", "text/plain; charset=utf-8"},
		{"Content-Transfer-Encoding", "quoted-printable"},
	} {
		fmt.Fprintf(&b, "%s: %s\r\n", header[0], header[1])
	}
	b.WriteString("\r\n")
	body := quotedprintable.NewWriter(&b)
	fmt.Fprintln(body, m.text(style{mailMaxBytes, mailMaxEntries, unchanged, unchanged}))
	body.Close()
	return b.Bytes()
}
