package api

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"net/http"
	"strconv"
	"strings"
)

// compressFrom is the size from which an answer is worth compressing. The value is kube-apiserver's.
const compressFrom = 128 << 10

// compressed calls answer, and compresses what it writes if that is large and the client accepts gzip. The answer's
// status must be 200.
func compressed(w http.ResponseWriter, r *http.Request, answer func(http.ResponseWriter) error) error {
	w.Header().Add("Vary", "Accept-Encoding")
	if !acceptsGzip(r.Header.Get("Accept-Encoding")) {
		return answer(w)
	}
	c := &compressor{held: held{header: w.Header()}, out: w}
	if err := answer(c); err != nil {
		return err
	}
	if c.zip != nil {
		return c.zip.Close()
	}
	_, err := c.body.WriteTo(w)
	return err
}

func acceptsGzip(acceptEncoding string) bool {
	for _, c := range clauses(acceptEncoding) {
		if c.media == "gzip" {
			weight, err := strconv.ParseFloat(c.params["q"], 64)
			return err != nil || weight > 0 // the weight is optional
		}
	}
	return false
}

// held is a ResponseWriter that keeps the answer in memory.
type held struct {
	header http.Header
	code   int // 0 if WriteHeader was not called
	body   bytes.Buffer
}

// Header implements http.ResponseWriter.
func (h *held) Header() http.Header { return h.header }

// WriteHeader implements http.ResponseWriter.
func (h *held) WriteHeader(code int) { h.code = code }

// Write implements http.ResponseWriter.
func (h *held) Write(b []byte) (int, error) { return h.body.Write(b) }

// compressor holds an answer back until it has compressFrom bytes, and from then on streams it through gzip.
type compressor struct {
	held
	out http.ResponseWriter
	zip *gzip.Writer // nil while the answer is held back
}

// Write implements http.ResponseWriter.
func (c *compressor) Write(b []byte) (int, error) {
	if c.zip == nil && c.body.Len()+len(b) < compressFrom {
		return c.body.Write(b)
	}
	if c.zip == nil {
		c.header.Set("Content-Encoding", "gzip")
		c.zip, _ = gzip.NewWriterLevel(c.out, gzip.BestSpeed) // it fails only for an invalid level
		if _, err := c.body.WriteTo(c.zip); err != nil {
			return 0, err
		}
	}
	return c.zip.Write(b)
}

// tagged sends what answer writes with an ETag, or 304 if the client has that already. It returns false and sends
// nothing if answer does.
func tagged(w http.ResponseWriter, r *http.Request, answer func(http.ResponseWriter, *http.Request) bool) bool {
	h := &held{header: w.Header()}
	if !answer(h, r) {
		return false
	}
	if h.code != 0 && h.code != http.StatusOK {
		w.WriteHeader(h.code)
		_, _ = h.body.WriteTo(w) // an error means that the client has disconnected
		return true
	}
	sum := sha256.Sum256(h.body.Bytes())
	tag := fmt.Sprintf(`"%x"`, sum[:16])
	w.Header().Set("ETag", "W/"+tag) // weak, because it is the same with and without gzip
	w.Header().Set("Vary", "Accept")
	w.Header().Set("Cache-Control", "no-cache, private")
	if strings.Contains(r.Header.Get("If-None-Match"), tag) {
		w.Header().Add("Vary", "Accept-Encoding")
		w.WriteHeader(http.StatusNotModified)
		return true
	}
	_ = compressed(w, r, func(w http.ResponseWriter) error { // an error means that the client has disconnected
		_, err := h.body.WriteTo(w)
		return err
	})
	return true
}
