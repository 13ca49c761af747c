package child

import (
	"encoding/json"
	"errors"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestMain(m *testing.M) {
	Serve(map[string]Job{"allocate": allocate, "spin": spin})
	os.Exit(m.Run())
}

// allocate maps as many bytes as it is told to, the way Go's runtime does: it reserves the addresses first. With make,
// the result would depend on when the runtime next needs memory for itself.
func allocate(from *json.Decoder, to *json.Encoder) error {
	var size uintptr
	if err := from.Decode(&size); err != nil {
		return err
	}
	const flags = unix.MAP_PRIVATE | unix.MAP_ANON
	at, err := unix.MmapPtr(-1, 0, nil, size, unix.PROT_NONE, flags)
	if err != nil {
		return err
	}
	if _, err := unix.MmapPtr(-1, 0, at, size, unix.PROT_READ|unix.PROT_WRITE, flags|unix.MAP_FIXED); err != nil {
		return err
	}
	return errors.Join(unix.MunmapPtr(at, size), to.Encode(size))
}

var ample = Limits{Time: time.Minute, Memory: 1 << 30}

func start(t *testing.T) *Process {
	p, err := Start(t.Context(), Self, "allocate", ample)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

func TestMemoryLimitStopsOneLargeAllocation(t *testing.T) {
	for size, want := range map[uint64]error{1 << 20: nil, 2 * ample.Memory: ErrLimitExceeded} {
		p := start(t)
		if err := errors.Join(p.Send(size), p.Receive(new(int))); !errors.Is(err, want) {
			t.Errorf("%d bytes: error %v, want %v", size, err, want)
		}
	}
}

func TestStoppedProcessIsUnavailable(t *testing.T) {
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		p := start(t)
		if err := p.cmd.Process.Signal(signal); err != nil {
			t.Fatal(err)
		}
		if err := p.Receive(new(int)); !errors.Is(err, ErrUnavailable) {
			t.Errorf("error %v, want %v", err, ErrUnavailable)
		}
	}
}

func TestUnknownJobIsUnavailable(t *testing.T) {
	if _, err := Start(t.Context(), Self, "unknown", ample); !errors.Is(err, ErrUnavailable) {
		t.Errorf("error %v, want %v", err, ErrUnavailable)
	}
}
