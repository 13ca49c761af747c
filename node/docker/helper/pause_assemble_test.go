package helper

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"encoding/hex"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

var reassemble = flag.Bool("update", false, "assemble the programs in pause/ again")

func TestPauseProgramsMatchTheirSources(t *testing.T) {
	for goarch, machine := range map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64} {
		path := filepath.Join("pause", goarch)
		want := executable(t, machine, assemble(t, goarch, path+".s"))
		if *reassemble {
			check(t, os.WriteFile(path+".elf", want, 0o644))
		}
		got, err := os.ReadFile(path + ".elf")
		check(t, err)
		if !bytes.Equal(got, want) {
			t.Errorf("%s.elf is not what %s.s assembles to: run this test with -update", path, path)
		}
	}
}

var (
	// hexLine is a line of the assembler's listing with up to 16 bytes, in hexadecimal and then as text.
	hexLine = regexp.MustCompile(`(?m)^\t0x[0-9a-f]{4}((?: [0-9a-f]{2})+)  `)
	// distanceLine is a line that asks a linker to fill in the four-byte offset of the data.
	distanceLine = regexp.MustCompile(`(?m)^\trel (\d+)\+4 t=R_PCREL all\+0$`)
	codeSize     = regexp.MustCompile(`(?m)^pause .* size=(\d+) `)
)

// assemble returns the code in a source file, followed by its data.
func assemble(t *testing.T, goarch, source string) []byte {
	t.Helper()
	object := filepath.Join(t.TempDir(), "pause.o") // not os.DevNull: the assembler deletes its output if it fails
	cmd := exec.Command("go", "tool", "asm", "-S", "-o", object, source)
	cmd.Env = append(os.Environ(), "GOOS=linux", "GOARCH="+goarch)
	listing, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("assemble %s: %v\n%s", source, err, listing)
	}
	var code []byte
	for _, line := range hexLine.FindAllSubmatch(listing, -1) {
		part, err := hex.DecodeString(strings.ReplaceAll(string(line[1]), " ", ""))
		check(t, err)
		code = append(code, part...)
	}
	data := sizeIn(t, codeSize.FindSubmatch(listing))
	for _, line := range distanceLine.FindAllSubmatch(listing, -1) {
		at := sizeIn(t, line)
		binary.LittleEndian.PutUint32(code[at:], uint32(data-(at+4))) // counted from the next instruction
	}
	return code
}

func sizeIn(t *testing.T, match [][]byte) int {
	t.Helper()
	if match == nil {
		t.Fatal("the assembler's listing has another form than expected")
	}
	n, err := strconv.Atoi(string(match[1]))
	check(t, err)
	return n
}

// codeStart is where the code begins in an executable: after the header and the only entry of the segment table.
const codeStart = 64 + 56

// executable wraps position-independent code into a static 64-bit Linux program with one segment, readable and
// executable, that holds the whole file.
func executable(t *testing.T, machine elf.Machine, code []byte) []byte {
	t.Helper()
	const (
		base = 0x400000
		page = 0x10000 // the largest that any of our architectures has
	)
	size := uint64(codeStart + len(code))
	var out bytes.Buffer
	header := elf.Header64{
		Type:      uint16(elf.ET_EXEC),
		Machine:   uint16(machine),
		Version:   uint32(elf.EV_CURRENT),
		Entry:     base + codeStart,
		Phoff:     64,
		Ehsize:    64,
		Phentsize: 56,
		Phnum:     1,
	}
	copy(header.Ident[:], elf.ELFMAG)
	header.Ident[elf.EI_CLASS] = byte(elf.ELFCLASS64)
	header.Ident[elf.EI_DATA] = byte(elf.ELFDATA2LSB)
	header.Ident[elf.EI_VERSION] = byte(elf.EV_CURRENT)
	check(t, binary.Write(&out, binary.LittleEndian, header))
	check(t, binary.Write(&out, binary.LittleEndian, elf.Prog64{
		Type:   uint32(elf.PT_LOAD),
		Flags:  uint32(elf.PF_R | elf.PF_X),
		Vaddr:  base,
		Paddr:  base,
		Filesz: size,
		Memsz:  size,
		Align:  page,
	}))
	return append(out.Bytes(), code...)
}
