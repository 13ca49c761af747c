package router

import (
	"bytes"
	"compress/gzip"
	"io"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// gzipWriters holds compressors, each of which takes about 1 MB.
var gzipWriters = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}

// incompressibleTypes begin the media types that are compressed already, or that are read as a stream.
var incompressibleTypes = []string{
	"application/grpc", "text/event-stream",
	"audio/", "video/", "image/jpeg", "image/png", "image/webp", "application/zip", "application/gzip",
}

// compressResponse compresses a backend's response if a middleware asks for it and the client accepts it.
func (x *exchange) compressResponse(response *http.Response) {
	c, h := x.compress, response.Header
	if c == nil || response.StatusCode != http.StatusOK || x.in.Method == http.MethodHead {
		return
	}
	mediaType, _, _ := mime.ParseMediaType(h.Get("Content-Type")) // "" if it is invalid
	isType := func(prefix string) bool { return strings.HasPrefix(mediaType, prefix) }
	switch {
	case h.Get("Content-Encoding") != "", response.ContentLength >= 0 && response.ContentLength < c.MinBytes:
		return
	case slices.ContainsFunc(incompressibleTypes, isType), slices.Contains(c.Exclude, mediaType):
		return
	case len(c.Include) > 0 && !slices.Contains(c.Include, mediaType):
		return
	}
	h.Add("Vary", "Accept-Encoding")
	if !acceptsGzip(x.in.Header.Get("Accept-Encoding")) {
		return
	}
	h.Set("Content-Encoding", "gzip")
	h.Del("Content-Length")
	h.Del("Accept-Ranges")
	body := &gzipBody{ReadCloser: response.Body, writer: gzipWriters.Get().(*gzip.Writer)}
	body.writer.Reset(&body.compressed)
	x.cleanups = append(x.cleanups, func() { gzipWriters.Put(body.writer) })
	response.Body, response.ContentLength = body, -1
}

func acceptsGzip(accepted string) bool {
	for item := range strings.SplitSeq(strings.ReplaceAll(accepted, " ", ""), ",") {
		if name, quality, _ := strings.Cut(item, ";q="); name == "gzip" {
			q, err := strconv.ParseFloat(quality, 64)
			return err != nil || q > 0
		}
	}
	return false
}

// gzipBody compresses a body. It holds nothing back, so that streams keep flowing.
type gzipBody struct {
	io.ReadCloser
	writer     *gzip.Writer // writes to compressed, and so cannot fail
	compressed bytes.Buffer
	err        error // from the last read of the plain body
}

// Read implements io.Reader.
func (b *gzipBody) Read(p []byte) (n int, _ error) {
	if b.compressed.Len() == 0 && b.err == nil {
		n, b.err = b.ReadCloser.Read(p)
		_, _ = b.writer.Write(p[:n])
		if b.err == io.EOF {
			_ = b.writer.Close()
		} else {
			_ = b.writer.Flush()
		}
	}
	if b.compressed.Len() == 0 {
		return 0, b.err
	}
	return b.compressed.Read(p)
}
