package tinyimage

import (
	"debug/elf"
	"encoding/binary"
)

// reseedProgram returns a program that makes the kernel reseed its random number generator. Its standard input must be
// /dev/urandom. No package has a small tool for this one system call, and the image is built without a compiler.
func reseedProgram() ([]byte, error) {
	const code = "" +
		"\xb8\x10\x00\x00\x00" + // mov eax, SYS_ioctl
		"\x31\xff" + // xor edi, edi
		"\xbe\x07\x52\x00\x00" + // mov esi, RNDRESEEDCRNG
		"\x0f\x05" + // syscall
		"\x89\xc7" + // mov edi, eax
		"\xb8\x3c\x00\x00\x00" + // mov eax, SYS_exit
		"\x0f\x05" // syscall
	const base, header, segment = 0x400000, 64, 56
	const size = uint64(header + segment + len(code))
	head, err := binary.Append(nil, binary.LittleEndian, struct {
		elf.Header64
		elf.Prog64
	}{
		elf.Header64{
			Ident: [elf.EI_NIDENT]byte{
				0x7f, 'E', 'L', 'F', byte(elf.ELFCLASS64), byte(elf.ELFDATA2LSB), byte(elf.EV_CURRENT),
			},
			Type: uint16(elf.ET_EXEC), Machine: uint16(elf.EM_X86_64), Version: uint32(elf.EV_CURRENT),
			Entry: base + header + segment, Phoff: header, Ehsize: header, Phentsize: segment, Phnum: 1,
		},
		elf.Prog64{
			Type: uint32(elf.PT_LOAD), Flags: uint32(elf.PF_R | elf.PF_X), Vaddr: base, Filesz: size, Memsz: size,
			Align: 4096,
		},
	})
	return append(head, code...), err
}
