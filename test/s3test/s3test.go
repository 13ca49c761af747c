// Package s3test runs an S3 server for tests. It keeps objects in memory, and checks only the access key's ID.
package s3test

import (
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// The only bucket, and the credentials that the server accepts.
const (
	Bucket          = "backups"
	AccessKeyID     = "AKIATESTACCESSKEY"
	SecretAccessKey = "s3-secret-access-key"
)

// Server is an S3 server. It is safe for concurrent use.
type Server struct {
	// Objects gives direct access to the buckets.
	Objects *s3mem.Backend

	address string
	s3      http.Handler

	down       atomic.Bool
	full       atomic.Bool
	appendOnly atomic.Bool
}

// Start starts a server on an address such as "127.0.0.1:0". It stops when the test ends.
func Start(t testing.TB, address string) *Server {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	return Serve(t, listener)
}

// Serve is like Start, for a listener that the caller has created, such as one in another network namespace.
func Serve(t testing.TB, listener net.Listener) *Server {
	t.Helper()
	s := &Server{Objects: s3mem.New(), address: listener.Addr().String()}
	s.s3 = gofakes3.New(s.Objects).Server()
	if err := s.Objects.CreateBucket(Bucket); err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(s.serve)}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) })
	t.Cleanup(func() {
		_ = server.Close()
		serving.Wait()
	})
	return s
}

// Target returns the bucket's location in restic's syntax.
func (s *Server) Target() string { return "s3:http://" + s.address + "/" + Bucket }

// Credentials returns the data of a Secret that gives access to the server.
func Credentials() map[string][]byte {
	return map[string][]byte{"AWS_ACCESS_KEY_ID": []byte(AccessKeyID), "AWS_SECRET_ACCESS_KEY": []byte(SecretAccessKey)}
}

// Down makes the server drop each connection without a response. It keeps its port and its objects.
func (s *Server) Down() { s.down.Store(true) }

// Fill makes the server refuse new objects.
func (s *Server) Fill() { s.full.Store(true) }

// DenyDeletes makes the server refuse to delete anything but restic's locks.
func (s *Server) DenyDeletes() { s.appendOnly.Store(true) }

// Up undoes Down and Fill.
func (s *Server) Up() {
	s.down.Store(false)
	s.full.Store(false)
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	isProtected := s.appendOnly.Load() && !strings.Contains(r.URL.Path, "/locks/")
	switch {
	case s.down.Load():
		panic(http.ErrAbortHandler)
	case !strings.Contains(r.Header.Get("Authorization"), "Credential="+AccessKeyID+"/"):
		refuse(w, http.StatusForbidden, "InvalidAccessKeyId", "The access key does not exist.")
	case s.full.Load() && r.Method == http.MethodPut:
		refuse(w, http.StatusInsufficientStorage, "XMinioStorageFull", "The storage is full.")
	case isProtected && r.Method == http.MethodDelete:
		refuse(w, http.StatusForbidden, "AccessDenied", "Access Denied")
	default:
		s.s3.ServeHTTP(w, r)
	}
}

func refuse(w http.ResponseWriter, status int, code, message string) {
	w.WriteHeader(status)
	_, _ = w.Write([]byte("<Error><Code>" + code + "</Code><Message>" + message + "</Message></Error>"))
}
