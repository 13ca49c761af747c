// Package webpage holds the web page's files, and the links and sessions by which people sign in to it. It knows
// nothing about the cluster: package api decides what a session may read. Start at ServeFile and Sessions.
package webpage

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"net/http"
	"path"
	"strconv"
	"strings"
)

// Prefix is the path below which a server serves the page and everything that the page asks for.
const Prefix = "/ui/"

// policy lets the page load only its own files, and makes the browser refuse to parse strings as HTML.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"

//go:embed static
var files embed.FS

// contentTypes is used instead of package mime, whose answers depend on the machine's configuration.
var contentTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
}

// Protect sets the headers that every answer below Prefix needs.
func Protect(h http.Header) {
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}

// ServeFile sends the page's file at the request's path. If there is none, it sends nothing and returns false.
func ServeFile(w http.ResponseWriter, r *http.Request) bool {
	name := strings.TrimPrefix(r.URL.Path, Prefix)
	if name == "" {
		name = "index.html"
	}
	content, err := files.ReadFile("static/" + name)
	if err != nil {
		return false
	}
	w.Header().Set("Cache-Control", "no-cache") // the browser may keep it, but must notice an upgrade
	Send(w, r, contentTypes[path.Ext(name)], content)
	return true
}

// Known reports whether the client already has this content.
func Known(r *http.Request, content []byte) bool {
	return r.Header.Get("If-None-Match") == tagOf(content)
}

// tagOf returns an ETag. It depends only on the content, so it reveals nothing about objects that were left out.
func tagOf(content []byte) string {
	sum := sha256.Sum256(content)
	return `W/"` + hex.EncodeToString(sum[:16]) + `"`
}

// Send sends content, compressed if the client accepts that. It answers 304 if the client already has the content.
func Send(w http.ResponseWriter, r *http.Request, contentType string, content []byte) {
	h, tag := w.Header(), tagOf(content)
	h.Set("ETag", tag)
	h.Set("Vary", "Accept-Encoding")
	if r.Header.Get("If-None-Match") == tag {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		h.Set("Content-Encoding", "gzip")
		content = compress(content)
	}
	h.Set("Content-Type", contentType)
	h.Set("Content-Length", strconv.Itoa(len(content)))
	_, _ = w.Write(content) // an error means that the client has disconnected
}

func compress(content []byte) []byte {
	var out bytes.Buffer
	z, _ := gzip.NewWriterLevel(&out, gzip.BestSpeed) // the level is valid
	_, _ = z.Write(content)                           // writing to a buffer cannot fail
	_ = z.Close()
	return out.Bytes()
}
