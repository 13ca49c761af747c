package join

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"runtime"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// runningBinary is the binary of this process, even if an upgrade has replaced its file.
const runningBinary = "/proc/self/exe"

// downloadTimeout keeps a client that does not read from holding a connection forever.
const downloadTimeout = 30 * time.Minute

// Binary describes the program that a new node can download from a server.
type Binary struct {
	Server       string // host:port
	SHA256       string
	Architecture string
}

// DescribeBinary describes this process's binary. server is the address at which it is served.
func DescribeBinary(server string) (Binary, error) {
	file, err := os.Open(runningBinary)
	if err != nil {
		return Binary{}, err
	}
	defer file.Close()
	hash := sha256.New()
	if _, err := io.Copy(hash, file); err != nil {
		return Binary{}, fmt.Errorf("read the binary: %w", err)
	}
	return Binary{Server: server, SHA256: hex.EncodeToString(hash.Sum(nil)), Architecture: runtime.GOARCH}, nil
}

// ServeBinary sends this process's binary to a host that knows the ID of a valid agent token.
// The host cannot verify the server yet, so it must not send the token's secret. It checks the binary's checksum.
func (g *Gate) ServeBinary(w http.ResponseWriter, r *http.Request) error {
	stored, _ := state.Get[*object.JoinToken](g.Store.View(), state.Key{Name: r.URL.Query().Get("token")})
	if !admitsNode(stored, g.Clock()) {
		const advice = "create one on a server with `mainstay token create --role agent`"
		return withStatus(http.StatusForbidden, errors.New("the download needs the ID of a valid token: "+advice))
	}
	file, err := os.Open(runningBinary)
	if err != nil {
		return err
	}
	defer file.Close()
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(downloadTimeout)) // not always supported
	w.Header().Set("Content-Type", "application/octet-stream")
	http.ServeContent(w, r, "", time.Time{}, file)
	return nil
}

func admitsNode(token *object.JoinToken, now time.Time) bool {
	return token != nil && token.Spec.Role == object.RoleAgent && !token.Spec.Revoked && !isUsedUp(&token.Spec) &&
		now.Before(token.Spec.Expires.Time)
}
