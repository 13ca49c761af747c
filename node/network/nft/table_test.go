package nft

import "testing"

func TestTableNameIsStable(t *testing.T) {
	if got, want := TableName("abc", "services"), "ms-ba7816bf-services"; got != want {
		t.Errorf("TableName = %q, want %q", got, want)
	}
}
