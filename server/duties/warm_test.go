package duties

import "testing"

// If Warm took the copy while a new leader was waiting for it, nothing would interrupt Warm, and the leader would wait
// forever.
func TestNobodyKeepsTheCopyReadyWhileALeaderWaitsForIt(t *testing.T) {
	var copy copyLock
	ended := 0
	end := func() {
		ended++
		copy.Unlock() // when interrupted, Warm unlocks the copy and at once tries to lock it again
		if copy.keepReady(func() {}) {
			t.Error("warm took the copy although the leader waits for it")
			copy.Unlock()
		}
	}
	if !copy.keepReady(end) {
		t.Fatal("the copy is not free")
	}
	release := copy.takeOver()
	if copy.keepReady(func() {}) || ended != 1 {
		t.Errorf("the leader shares the copy, or warm was stopped %d times", ended)
	}
	release()
	if !copy.keepReady(func() {}) {
		t.Error("the copy is not free after the leader's term")
	}
}
