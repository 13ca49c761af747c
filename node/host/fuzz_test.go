package host

import (
	"strings"
	"testing"
)

// FuzzProcFiles reads any text as the kernel's tables. No more may be free than exists, and a directory must come from
// the table.
func FuzzProcFiles(f *testing.F) {
	f.Add("MemTotal: 2048 kB\nMemAvailable: 1024 kB\nSwapFree: 0 kB\n")
	f.Add("0.1 0.2 0.3 2/345 678\n")
	f.Add(`30 20 0:40 / / rw - overlay overlay rw,lowerdir=/a,upperdir=/var/my\040dir,workdir=/w`)
	f.Add("SIGRTMIN+3")
	f.Fuzz(func(t *testing.T, text string) {
		_, _, _ = parseMeminfo(text), spareMemory(text, text), parseSignal(text)
		if pids := availablePIDs(text, "32768", "1000"); pids.Free > pids.Total {
			t.Errorf("the process IDs are %+v", pids)
		}
		dir, hasEscapes := upperDir(text), strings.Contains(text, `\`)
		if !hasEscapes && dir != "" && !strings.Contains(text, ",upperdir="+dir) {
			t.Errorf("the writable directory is %q", dir)
		}
	})
}

// FuzzProgramName checks that a program cannot hide, or pose as the child of another, by the name that it chooses.
func FuzzProgramName(f *testing.F) {
	f.Add("sh")
	f.Add("a) Z 1 1 1 (\n")
	f.Fuzz(func(t *testing.T, name string) {
		parseStat([]byte(name))
		p, ok := parseStat([]byte("9 (" + name + ") S 7 8 6" + strings.Repeat(" 0", 15) + " 1234 0\n"))
		if !ok || p.parent != 7 || p.session != 6 || p.start != "1234" {
			t.Errorf("the process is %+v", p)
		}
	})
}
