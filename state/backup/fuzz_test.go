package backup

import (
	"bytes"
	"reflect"
	"testing"
)

// FuzzBackup reads any content with a valid digest. What Read accepts, verify must accept with the same header.
// FuzzRestore in package state covers the snapshot within.
func FuzzBackup(f *testing.F) {
	file := backupBytes(f)
	f.Add(file[len(magic) : len(file)-trailerSize])
	f.Fuzz(func(t *testing.T, body []byte) {
		file := sealed(append([]byte(magic), body...))
		verified, verifyErr := verify(bytes.NewReader(file), int64(len(file)))
		if b, err := read(file); err == nil && (verifyErr != nil || !reflect.DeepEqual(b.Header, verified.Header)) {
			t.Errorf("Read finds the header %+v, but verify %+v and the error %v", b.Header, verified, verifyErr)
		}
		if _, err := read(file[:len(file)-1]); err == nil {
			t.Error("a truncated backup is accepted")
		}
	})
}
