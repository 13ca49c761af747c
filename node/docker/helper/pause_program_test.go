package helper

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestPauseProgramsAreExecutables(t *testing.T) {
	for goarch, machine := range map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64} {
		program, err := PauseProgram(goarch)
		check(t, err)
		f, err := elf.NewFile(bytes.NewReader(program))
		check(t, err)
		if f.Machine != machine || f.Type != elf.ET_EXEC || f.Class != elf.ELFCLASS64 || len(f.Progs) != 1 {
			t.Fatalf("%s: %+v", goarch, f.FileHeader)
		}
		segment := f.Progs[0].ProgHeader
		aligned := segment.Vaddr%segment.Align == segment.Off%segment.Align
		if segment.Flags != elf.PF_R|elf.PF_X || segment.Filesz != uint64(len(program)) || !aligned {
			t.Errorf("%s: %+v", goarch, segment)
		}
		if segment.Align < 64<<10 {
			t.Errorf("%s: kernels with pages of 64 KiB refuse an alignment of %d", goarch, segment.Align)
		}
	}
}

// The tests may run on a host that is not arm64, so a small emulator runs the few instructions of that program.
func TestPauseOnARM64ExitsOnSignalsAndReaps(t *testing.T) {
	const (
		sighup  = 1
		sigint  = 2
		sigterm = 15
		sigchld = 17

		block = "rt_sigprocmask(0, all, 0, 8)"
		wait  = "rt_sigtimedwait(all, 0, 0, 8)"
		reap  = "wait4(-1, 0, 1, 0)"
		exit  = "exit(0)"
	)
	program, err := PauseProgram("arm64")
	check(t, err)
	for name, tc := range map[string]struct {
		answers []int64 // to the calls after the first
		want    []string
	}{
		"SIGTERM":             {[]int64{sigterm}, []string{block, wait, exit}},
		"SIGINT":              {[]int64{sigint}, []string{block, wait, exit}},
		"an ignored signal":   {[]int64{sighup, sigterm}, []string{block, wait, wait, exit}},
		"an interrupted wait": {[]int64{-4, sigterm}, []string{block, wait, wait, exit}},
		"two orphans": {
			[]int64{sigchld, 300, 301, 0, sigterm},
			[]string{block, wait, reap, reap, reap, wait, exit},
		},
		"no child at all": {[]int64{sigchld, -10, sigint}, []string{block, wait, reap, wait, exit}},
	} {
		t.Run(name, func(t *testing.T) {
			m := arm64{code: program[codeStart:], answers: append([]int64{0}, tc.answers...)}
			if err := m.run(); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tc.want, m.calls); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// arm64 emulates a program that only makes system calls and branches on their results.
type arm64 struct {
	code    []byte
	x       [31]int64 // registers
	pc      int
	cmp     int64    // the difference that the last comparison found
	answers []int64  // results of the system calls to come
	calls   []string // system calls made so far
}

// run returns when the program has exited.
func (m *arm64) run() error {
	const svc = 0xd4000001
	for range 1000 {
		if m.pc < 0 || m.pc+4 > len(m.code) {
			return fmt.Errorf("it ran to %#x", m.pc)
		}
		at := m.pc
		word := binary.LittleEndian.Uint32(m.code[at:])
		m.pc += 4
		if word != svc {
			if err := m.step(at, word); err != nil {
				return err
			}
		} else if exited, err := m.call(); exited || err != nil {
			return err
		}
	}
	return fmt.Errorf("it never exited: %q", m.calls)
}

func (m *arm64) step(at int, word uint32) error {
	register := word & 31
	imm16 := int64(word >> 5 & 0xffff)
	imm19 := int(int32(word<<8)>>13) * 4
	switch {
	case word&0xffe00000 == 0xd2800000: // movz
		m.x[register] = imm16
	case word&0xffe00000 == 0x92800000: // movn
		m.x[register] = ^imm16
	case word&0xff000000 == 0x10000000: // adr, of whole words
		m.x[register] = int64(at + imm19)
	case word&0xffc0001f == 0x7100001f: // cmp w, #imm
		m.cmp = int64(int32(m.x[word>>5&31])) - int64(word>>10&0xfff)
	case word&0xff000010 == 0x54000000: // b.cond
		if holds, known := m.conditions()[word&15]; !known {
			return fmt.Errorf("condition %d at %#x", word&15, at)
		} else if holds {
			m.pc = at + imm19
		}
	case word&0xfc000000 == 0x14000000: // b
		m.pc = at + int(int32(word<<6)>>6)*4
	default:
		return fmt.Errorf("unknown instruction %#08x at %#x", word, at)
	}
	return nil
}

// conditions returns eq, ne and gt by their codes.
func (m *arm64) conditions() map[uint32]bool {
	return map[uint32]bool{0: m.cmp == 0, 1: m.cmp != 0, 12: m.cmp > 0}
}

// call records a system call and returns its result to the program. It reports whether the program has exited.
func (m *arm64) call() (exited bool, err error) {
	name := map[int64]string{135: "rt_sigprocmask", 137: "rt_sigtimedwait", 93: "exit", 260: "wait4"}[m.x[8]]
	if name == "exit" {
		m.calls = append(m.calls, fmt.Sprintf("exit(%d)", m.x[0]))
		return true, nil
	}
	text := m.argument
	m.calls = append(m.calls, fmt.Sprintf("%s(%s, %s, %s, %s)", name, text(0), text(1), text(2), text(3)))
	if len(m.answers) == 0 {
		return true, fmt.Errorf("more calls than answers: %q", m.calls)
	}
	m.x[0] = m.answers[0]
	m.answers = m.answers[1:]
	return false, nil
}

// argument returns the n-th argument of a system call: "all" if it points to the set of all signals, else the number.
func (m *arm64) argument(n int) string {
	allSignals := bytes.Repeat([]byte{0xff}, 8)
	v := m.x[n]
	if v > 0 && v+8 <= int64(len(m.code)) && bytes.Equal(m.code[v:v+8], allSignals) {
		return "all"
	}
	return fmt.Sprint(v)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
