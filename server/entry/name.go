package entry

import (
	"crypto/rand"
	"encoding/base32"
	"fmt"
	"os"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/server/datadir"
)

// suffixBytes is the number of random bytes in a server's name. A server that has lost its disk must get a new name:
// under the old one it could vote twice in the same election.
const suffixBytes = 3

// newName returns the name for a new server: the wanted one, or else the host's name with a random suffix.
func newName(wanted string) (string, error) {
	if wanted != "" {
		if problems := validation.IsDNS1123Subdomain(wanted); len(problems) > 0 {
			return "", fmt.Errorf("--name: %q cannot be a server's name: %s", wanted, strings.Join(problems, "; "))
		}
		return wanted, nil
	}
	host, _ := os.Hostname() // the suffix is enough without it
	host, _, _ = strings.Cut(strings.ToLower(host), ".")
	if len(validation.IsDNS1123Label(host)) > 0 {
		host = datadir.UnnamedServer
	}
	random := make([]byte, suffixBytes)
	_, _ = rand.Read(random) // never fails
	suffix := base32.HexEncoding.WithPadding(base32.NoPadding).EncodeToString(random)
	return host + "-" + strings.ToLower(suffix), nil
}
