package respond

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/apiserver/request"
)

// compressMinBytes is the size at or above which a response is worth compressing. The value is kube-apiserver's.
const compressMinBytes = 128 << 10

// Compressed calls write, and compresses the output if it is large and the client accepts gzip. The response's
// status must be 200.
func Compressed(w http.ResponseWriter, r *http.Request, write func(http.ResponseWriter) error) error {
	w.Header().Add("Vary", "Accept-Encoding")
	if !acceptsGzip(r.Header.Get("Accept-Encoding")) {
		return write(w)
	}
	c := &gzipResponse{Buffer: NewBuffer(w.Header()), out: w}
	if err := write(c); err != nil {
		return err
	}
	if c.zip != nil {
		return c.zip.Close()
	}
	_, err := c.Body.WriteTo(w)
	return err
}

func acceptsGzip(acceptEncoding string) bool {
	for _, c := range request.ParseAccept(acceptEncoding) {
		if c.Media == "gzip" {
			weight, err := strconv.ParseFloat(c.Params["q"], 64)
			return err != nil || weight > 0 // the weight is optional
		}
	}
	return false
}

// Buffer is a ResponseWriter that keeps the response in memory.
type Buffer struct {
	header http.Header
	Code   int
	Body   bytes.Buffer
}

// NewBuffer returns a Buffer that writes its headers to header.
func NewBuffer(header http.Header) *Buffer { return &Buffer{header: header, Code: http.StatusOK} }

// Header implements http.ResponseWriter.
func (r *Buffer) Header() http.Header { return r.header }

// WriteHeader implements http.ResponseWriter.
func (r *Buffer) WriteHeader(code int) { r.Code = code }

// Write implements http.ResponseWriter.
func (r *Buffer) Write(b []byte) (int, error) { return r.Body.Write(b) }

// gzipResponse holds a response back until it has compressMinBytes bytes, and from then on streams it through gzip.
type gzipResponse struct {
	*Buffer
	out http.ResponseWriter
	zip *gzip.Writer // nil while the response is held back
}

// Write implements http.ResponseWriter.
func (c *gzipResponse) Write(b []byte) (int, error) {
	if c.zip == nil && c.Body.Len()+len(b) < compressMinBytes {
		return c.Body.Write(b)
	}
	if c.zip == nil {
		c.header.Set("Content-Encoding", "gzip")
		c.zip, _ = gzip.NewWriterLevel(c.out, gzip.BestSpeed) // it fails only for an invalid level
		if _, err := c.Body.WriteTo(c.zip); err != nil {
			return 0, err
		}
	}
	return c.zip.Write(b)
}

// WithETag sends the output of write with an ETag, or 304 if the request's If-None-Match has that ETag. If write
// returns false, WithETag sends nothing and returns false.
func WithETag(w http.ResponseWriter, r *http.Request, write func(http.ResponseWriter, *http.Request) bool) bool {
	buffered := NewBuffer(w.Header())
	if !write(buffered, r) {
		return false
	}
	if buffered.Code != http.StatusOK {
		w.WriteHeader(buffered.Code)
		_, _ = buffered.Body.WriteTo(w) // an error means that the client has disconnected
		return true
	}
	sum := sha256.Sum256(buffered.Body.Bytes())
	tag := fmt.Sprintf(`"%x"`, sum[:16])
	w.Header().Set("ETag", "W/"+tag) // weak, because it is the same with and without gzip
	w.Header().Set("Vary", "Accept")
	w.Header().Set("Cache-Control", "no-cache, private")
	if strings.Contains(r.Header.Get("If-None-Match"), tag) {
		w.Header().Add("Vary", "Accept-Encoding")
		w.WriteHeader(http.StatusNotModified)
		return true
	}
	_ = Compressed(w, r, func(w http.ResponseWriter) error { // an error means that the client has disconnected
		_, err := buffered.Body.WriteTo(w)
		return err
	})
	return true
}
