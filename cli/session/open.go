package session

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/output"
)

// uiPath is where a server serves its web UI.
const uiPath = "/ui/"

// openOptions are the flags of `open`.
type openOptions struct {
	client.Connection
	local     bool
	direct    bool
	port      int
	noBrowser bool
}

func OpenCommand() *cobra.Command {
	o := &openOptions{}
	cmd := &cobra.Command{
		Use:   "open",
		Short: "Open the web UI in a browser",
		Long: `Print a sign-in link for the cluster's read-only web UI, and open it in your browser. The link can
be used once, within five minutes. The UI has the same read permissions as your kubeconfig.

If the servers have --ui-url, the link uses that URL. Otherwise, and with --direct, it uses the
server's own address, and browsers warn about the certificate. To avoid the warning, use --local:
the command then keeps running, serves the UI on 127.0.0.1, and verifies the server's certificate
itself.`,
		Example: `  # Open the web UI
  mainstay open

  # Open it through a local proxy, without a certificate warning
  mainstay open --local

  # Print the link, to open it on another device
  mainstay open --no-browser`,
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	o.AddFlags(cmd)
	cmd.Flags().BoolVar(&o.local, "local", false, "serve the UI on 127.0.0.1 until interrupted")
	cmd.Flags().BoolVar(&o.direct, "direct", false, "use the server's own address instead of the UI's public URL")
	cmd.Flags().IntVar(&o.port, "port", 0, "`PORT` for --local (default: a random free port)")
	cmd.Flags().BoolVar(&o.noBrowser, "no-browser", false, "print the link without opening a browser")
	return cmd
}

// signInLink is a server's response to a request for a one-time sign-in link.
type signInLink struct {
	User    string    `json:"user"`
	Path    string    `json:"path"` // URL path, with the secret in the fragment
	Expires time.Time `json:"expires"`
	Origin  string    `json:"origin"` // of the UI's public URL; "" if it has none
	Warning string    `json:"warning"`
}

func (o *openOptions) run(cmd *cobra.Command) error {
	if o.port != 0 && !o.local {
		return command.UsageError(cmd, errors.New("--port requires --local"))
	}
	c, err := o.Open()
	if err != nil {
		return err
	}
	var link signInLink
	err = c.Get(cmd.Context(), client.Request{Method: http.MethodPost, Path: "/mainstay/v1/page-link"}, &link)
	if client.IsNotFound(err) {
		return command.Explain(err, "server %s has no web UI: upgrade it", c.Server().Host)
	}
	if err != nil {
		return err
	}
	if link.Warning != "" {
		fmt.Fprintln(cmd.ErrOrStderr(), "Warning:", output.OneLine(link.Warning))
	}
	if strings.HasPrefix(link.Origin, "https://") && !o.local && !o.direct {
		o.showLink(cmd, output.OneLine(link.Origin), link)
		fmt.Fprintln(cmd.ErrOrStderr(), "\nIf that address does not respond, run `mainstay open --local`.")
		return nil
	}
	state, err := c.Handshake(cmd.Context(), uiPath)
	if err != nil {
		return err
	}
	if o.local {
		return o.serveLocally(cmd, link, uiProxy(c.Server(), state))
	}
	o.showLink(cmd, "https://"+c.Server().Host, link)
	fmt.Fprintf(cmd.ErrOrStderr(), "\nYour browser does not trust the cluster's CA and will warn you. "+
		"Continue if the certificate's SHA-256 fingerprint is\n  %x\n"+
		"To avoid the warning, run `mainstay open --local`.\n", sha256.Sum256(state.PeerCertificates[0].Raw))
	return nil
}

// showLink prints the link and opens it. Only the link goes to standard output.
func (o *openOptions) showLink(cmd *cobra.Command, origin string, link signInLink) {
	fmt.Fprintf(cmd.ErrOrStderr(), "This link signs you in as %s. It can be used once, until %s:\n",
		output.OneLine(link.User), link.Expires.Local().Format("15:04"))
	address := origin + output.OneLine(link.Path)
	fmt.Fprintln(cmd.OutOrStdout(), address)
	if o.noBrowser {
		return
	}
	if err := startBrowser(address); err != nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "Could not start a browser (%v): open the link manually.\n", err)
	}
}

// browserCommand returns the command that opens an address in the default browser of the operating system goos.
func browserCommand(goos, address string) ([]string, error) {
	switch {
	case goos == "darwin":
		return []string{"open", address}, nil
	case goos == "windows": // not `cmd /c start`, which would interpret characters in the address
		return []string{"rundll32", "url.dll,FileProtocolHandler", address}, nil
	case os.Getenv("DISPLAY") == "" && os.Getenv("WAYLAND_DISPLAY") == "":
		return nil, errors.New("no display found")
	}
	return []string{"xdg-open", address}, nil
}

func startBrowser(address string) error {
	command, err := browserCommand(runtime.GOOS, address)
	if err != nil {
		return err
	}
	browser := exec.Command(command[0], command[1:]...)
	if err := browser.Start(); err != nil {
		return err
	}
	return browser.Process.Release() // the browser outlives this command
}

// serveLocally serves the UI on the loopback interface until the command is interrupted.
func (o *openOptions) serveLocally(cmd *cobra.Command, link signInLink, proxy http.Handler) error {
	listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", o.port))
	if err != nil {
		return fmt.Errorf("serve the web UI: %w", err)
	}
	server := &http.Server{Handler: proxy, ReadHeaderTimeout: client.ResponseTimeout}
	defer context.AfterFunc(cmd.Context(), func() { _ = server.Close() })() // Serve returns the relevant error
	o.showLink(cmd, "http://"+listener.Addr().String(), link)
	fmt.Fprintln(cmd.ErrOrStderr(), "Serving the web UI. Press Ctrl-C to stop.")
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve the web UI: %w", err)
	}
	return nil
}

// uiProxy forwards requests for the UI to a server. It trusts the CA that was verified in state. It does not use the
// kubeconfig's credentials, because every user on this host can connect to the proxy.
func uiProxy(server *url.URL, state *tls.ConnectionState) http.Handler {
	roots := x509.NewCertPool()
	for _, chain := range state.VerifiedChains {
		roots.AddCert(chain[len(chain)-1])
	}
	mux := http.NewServeMux()
	mux.Handle("/{$}", http.RedirectHandler(uiPath, http.StatusFound))
	mux.Handle(uiPath, &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(server)
			r.Out.Host = r.In.Host // the session cookie's name depends on the host
		},
		Transport: &http.Transport{
			Proxy:           http.ProxyFromEnvironment,
			TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: state.ServerName},
		},
		ErrorLog: log.New(io.Discard, "", 0), // the UI itself reports an unreachable server
	})
	return mux
}
