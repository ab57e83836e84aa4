#include "go_asm.h"
#include "textflag.h"

// WORD3 adds the 8 bytes at an offset of each block to its checksum.
#define WORD3(off) \
	CRC32Q (off)(SI), AX; \
	CRC32Q (off+const_stride)(SI), BX; \
	CRC32Q (off+2*const_stride)(SI), DX

// func updateThreeSSE42(sums *[3]uint32, p *[3 * stride]byte)
TEXT ·updateThreeSSE42(SB), NOSPLIT, $0-16
	MOVQ sums+0(FP), DI
	MOVQ p+8(FP), SI
	LEAQ const_blockSize(SI), CX
	MOVL 0(DI), AX
	MOVL 4(DI), BX
	MOVL 8(DI), DX
	NOTL AX
	NOTL BX
	NOTL DX

loop:
	WORD3(0)
	WORD3(8)
	WORD3(16)
	WORD3(24)
	ADDQ $32, SI
	CMPQ SI, CX
	JB   loop

	NOTL AX
	NOTL BX
	NOTL DX
	MOVL AX, 0(DI)
	MOVL BX, 4(DI)
	MOVL DX, 8(DI)
	RET
