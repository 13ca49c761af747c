package pgdata

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"sync"
)

const controlFile = "global/pg_control"

// The offsets of fields in PostgreSQL's ControlFileData, on 64-bit machines.
const (
	offsetVersion     = 8
	offsetState       = 16
	offsetCheckpoint  = 32
	offsetTimeline    = 48
	offsetWALLevel    = 172
	offsetPageSize    = 224
	offsetSegmentSize = 228
)

const (
	stateShutDown   = 1
	walLevelMinimal = 0
	// controlAttempts allows for reads that overlap with the server's write.
	controlAttempts = 5
)

// checksumOffsets has the versions of the control file that are known: those of PostgreSQL 13 to 16, 17 and 18.
var checksumOffsets = map[uint32]int{1300: 288, 1700: 288, 1800: 292}

var (
	order      = binary.NativeEndian
	castagnoli = sync.OnceValue(func() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) })

	errDamagedControl = errors.New(controlFile + " has a wrong checksum")
)

// Control is what the control file says.
type Control struct {
	// IsShutDown means that the server would ignore any later WAL at its next start.
	IsShutDown bool
	Checkpoint int64 // the LSN of the last checkpoint's record

	system      uint64
	timeline    uint32
	segmentSize int64
}

// Refresh reads the control file again.
func (d *Dir) Refresh() error {
	file, err := d.openFile(controlFile, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer file.Close()
	data := make([]byte, 512)
	for range controlAttempts {
		if _, err := file.ReadAt(data, 0); err != nil {
			return fmt.Errorf("read %s: %w", controlFile, err)
		}
		control, err := parseControl(data)
		if err == nil {
			d.Control = control
		}
		if !errors.Is(err, errDamagedControl) {
			return err
		}
	}
	return errDamagedControl
}

func parseControl(data []byte) (Control, error) {
	c := Control{
		IsShutDown:  order.Uint32(data[offsetState:]) == stateShutDown,
		Checkpoint:  int64(order.Uint64(data[offsetCheckpoint:])),
		system:      order.Uint64(data),
		timeline:    order.Uint32(data[offsetTimeline:]),
		segmentSize: int64(order.Uint32(data[offsetSegmentSize:])),
	}
	end, isKnown := checksumOffsets[order.Uint32(data[offsetVersion:])]
	hasValidSegments := c.segmentSize >= 1<<20 && (1<<30)%c.segmentSize == 0
	switch {
	case !isKnown:
		return c, Unsupported("only PostgreSQL 13 to 18 is supported")
	case crc32.Checksum(data[:end], castagnoli()) != order.Uint32(data[end:]):
		return c, errDamagedControl
	case order.Uint32(data[offsetPageSize:]) != pageSize || !hasValidSegments:
		return c, Unsupported("PostgreSQL was built with an unusual WAL page size")
	case order.Uint32(data[offsetWALLevel:]) == walLevelMinimal:
		return c, errMinimal
	}
	return c, nil
}
