package cli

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
	"time"

	"github.com/spf13/cobra"
)

// pagePath is where a server serves its web page.
const pagePath = "/ui/"

// openOptions are the flags of `open`.
type openOptions struct {
	connection
	local     bool
	port      int
	noBrowser bool
}

func openCommand() *cobra.Command {
	o := &openOptions{}
	cmd := &cobra.Command{
		Use:     "open",
		GroupID: GroupCluster,
		Short:   "Open the cluster's web page in a browser",
		Long: `Prints a link that signs you in to the cluster's read-only web page, and opens it in your browser.
The link works once, within five minutes. The page shows what your kubeconfig may read.

Browsers do not know the cluster's CA, so they warn about the server's certificate. With --local there is no warning:
the command keeps running, serves the page at 127.0.0.1, and checks the server's certificate itself.`,
		Example: `  mainstay open
  mainstay open --local
  mainstay open --no-browser    # to open the link on another device`,
		Args: NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	o.addFlags(cmd)
	cmd.Flags().BoolVar(&o.local, "local", false, "serve the page at 127.0.0.1 until interrupted")
	cmd.Flags().IntVar(&o.port, "port", 0, "the `PORT` for --local (default any free one)")
	cmd.Flags().BoolVar(&o.noBrowser, "no-browser", false, "only print the link")
	return cmd
}

// pageLink is a server's answer to a request for a link.
type pageLink struct {
	User    string    `json:"user"`
	Path    string    `json:"path"` // with the secret in its fragment
	Expires time.Time `json:"expires"`
}

func (o *openOptions) run(cmd *cobra.Command) error {
	if o.port != 0 && !o.local {
		return usageError(cmd, errors.New("--port needs --local"))
	}
	c, err := o.open()
	if err != nil {
		return err
	}
	var link pageLink
	err = c.get(cmd.Context(), request{method: http.MethodPost, path: "/mainstay/v1/page-link"}, &link)
	if isNotFound(err) {
		return advice{fmt.Sprintf("the server %s has no web page: upgrade it", c.server().Host), err}
	}
	if err != nil {
		return err
	}
	state, err := c.handshake(cmd.Context())
	if err != nil {
		return err
	}
	if o.local {
		return o.serveLocally(cmd, link, pageProxy(c.server(), state))
	}
	o.show(cmd, "https://"+c.server().Host, link)
	fmt.Fprintf(cmd.ErrOrStderr(), "\nYour browser does not know the cluster's CA and will warn you. "+
		"Continue if the certificate's SHA-256 fingerprint is\n  %x\n"+
		"To avoid the warning, run `mainstay open --local`.\n", sha256.Sum256(state.PeerCertificates[0].Raw))
	return nil
}

// handshake returns the state of a TLS connection to the current server.
func (c *client) handshake(ctx context.Context) (*tls.ConnectionState, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	req, err := c.newRequest(ctx, request{method: http.MethodHead, path: pagePath})
	if err != nil {
		return nil, err
	}
	resp, err := c.web.Do(req)
	if err != nil {
		return nil, c.explain(ctx, err)
	}
	defer resp.Body.Close()
	if resp.TLS == nil {
		return nil, fmt.Errorf("the web page needs HTTPS, but %s names the server %s", c.kubeconfig, c.server())
	}
	return resp.TLS, nil
}

// show prints the link and opens it. Only the link goes to standard output.
func (o *openOptions) show(cmd *cobra.Command, origin string, link pageLink) {
	fmt.Fprintf(cmd.ErrOrStderr(), "This link signs you in as %s. It works once, until %s:\n",
		oneLine(link.User), link.Expires.Local().Format("15:04"))
	address := origin + oneLine(link.Path)
	fmt.Fprintln(cmd.OutOrStdout(), address)
	if o.noBrowser {
		return
	}
	if err := startBrowser(address); err != nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "No browser was started (%v): open the link yourself.\n", err)
	}
}

func startBrowser(address string) error {
	program := "xdg-open"
	switch {
	case runtime.GOOS == "darwin":
		program = "open"
	case os.Getenv("DISPLAY") == "" && os.Getenv("WAYLAND_DISPLAY") == "":
		return errors.New("there is no display")
	}
	browser := exec.Command(program, address)
	if err := browser.Start(); err != nil {
		return err
	}
	return browser.Process.Release() // the browser outlives this command
}

// serveLocally serves the page on the loopback interface until the command is interrupted.
func (o *openOptions) serveLocally(cmd *cobra.Command, link pageLink, proxy http.Handler) error {
	listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", o.port))
	if err != nil {
		return fmt.Errorf("serve the page: %w", err)
	}
	server := &http.Server{Handler: proxy, ReadHeaderTimeout: answerTimeout}
	defer context.AfterFunc(cmd.Context(), func() { _ = server.Close() })() // Serve reports why it ended
	o.show(cmd, "http://"+listener.Addr().String(), link)
	fmt.Fprintln(cmd.ErrOrStderr(), "The page works while this command runs. Press Ctrl-C to stop.")
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve the page: %w", err)
	}
	return nil
}

// pageProxy forwards requests for the page to a server, and trusts the same CA as the connection that state describes.
// It has none of the kubeconfig's credentials, because every user of the machine can reach it.
func pageProxy(server *url.URL, state *tls.ConnectionState) http.Handler {
	roots := x509.NewCertPool()
	for _, chain := range state.VerifiedChains {
		roots.AddCert(chain[len(chain)-1])
	}
	mux := http.NewServeMux()
	mux.Handle("/{$}", http.RedirectHandler(pagePath, http.StatusFound))
	mux.Handle(pagePath, &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(server)
			r.Out.Host = r.In.Host // the name of the session's cookie depends on it
		},
		Transport: &http.Transport{
			Proxy:           http.ProxyFromEnvironment,
			TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: state.ServerName},
		},
		ErrorLog: log.New(io.Discard, "", 0), // the page itself says when the server does not answer
	})
	return mux
}
