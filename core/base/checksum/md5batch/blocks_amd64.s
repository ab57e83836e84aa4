// MD5 (RFC 1321, section 3.4) of eight streams. Each vector holds the same word of all streams.

#include "textflag.h"

// The table T of the RFC, two words in each entry.
DATA sines<>+0(SB)/8, $0xe8c7b756d76aa478
DATA sines<>+8(SB)/8, $0xc1bdceee242070db
DATA sines<>+16(SB)/8, $0x4787c62af57c0faf
DATA sines<>+24(SB)/8, $0xfd469501a8304613
DATA sines<>+32(SB)/8, $0x8b44f7af698098d8
DATA sines<>+40(SB)/8, $0x895cd7beffff5bb1
DATA sines<>+48(SB)/8, $0xfd9871936b901122
DATA sines<>+56(SB)/8, $0x49b40821a679438e
DATA sines<>+64(SB)/8, $0xc040b340f61e2562
DATA sines<>+72(SB)/8, $0xe9b6c7aa265e5a51
DATA sines<>+80(SB)/8, $0x02441453d62f105d
DATA sines<>+88(SB)/8, $0xe7d3fbc8d8a1e681
DATA sines<>+96(SB)/8, $0xc33707d621e1cde6
DATA sines<>+104(SB)/8, $0x455a14edf4d50d87
DATA sines<>+112(SB)/8, $0xfcefa3f8a9e3e905
DATA sines<>+120(SB)/8, $0x8d2a4c8a676f02d9
DATA sines<>+128(SB)/8, $0x8771f681fffa3942
DATA sines<>+136(SB)/8, $0xfde5380c6d9d6122
DATA sines<>+144(SB)/8, $0x4bdecfa9a4beea44
DATA sines<>+152(SB)/8, $0xbebfbc70f6bb4b60
DATA sines<>+160(SB)/8, $0xeaa127fa289b7ec6
DATA sines<>+168(SB)/8, $0x04881d05d4ef3085
DATA sines<>+176(SB)/8, $0xe6db99e5d9d4d039
DATA sines<>+184(SB)/8, $0xc4ac56651fa27cf8
DATA sines<>+192(SB)/8, $0x432aff97f4292244
DATA sines<>+200(SB)/8, $0xfc93a039ab9423a7
DATA sines<>+208(SB)/8, $0x8f0ccc92655b59c3
DATA sines<>+216(SB)/8, $0x85845dd1ffeff47d
DATA sines<>+224(SB)/8, $0xfe2ce6e06fa87e4f
DATA sines<>+232(SB)/8, $0x4e0811a1a3014314
DATA sines<>+240(SB)/8, $0xbd3af235f7537e82
DATA sines<>+248(SB)/8, $0xeb86d3912ad7d2bb
GLOBL sines<>(SB), RODATA|NOPTR, $256

// LOAD copies the words k to k+3 of the current block of all streams to four vectors at DI.
#define LOAD(k) \
	VMOVDQU (4*k)(AX)(SI*1), X4; \
	VINSERTI128 $1, (4*k)(R10)(SI*1), Y4, Y4; \
	VMOVDQU (4*k)(BX)(SI*1), X5; \
	VINSERTI128 $1, (4*k)(R11)(SI*1), Y5, Y5; \
	VMOVDQU (4*k)(R8)(SI*1), X6; \
	VINSERTI128 $1, (4*k)(R12)(SI*1), Y6, Y6; \
	VMOVDQU (4*k)(R9)(SI*1), X7; \
	VINSERTI128 $1, (4*k)(R13)(SI*1), Y7, Y7; \
	VPUNPCKLDQ Y5, Y4, Y8; \
	VPUNPCKHDQ Y5, Y4, Y9; \
	VPUNPCKLDQ Y7, Y6, Y10; \
	VPUNPCKHDQ Y7, Y6, Y11; \
	VPUNPCKLQDQ Y10, Y8, Y4; \
	VPUNPCKHQDQ Y10, Y8, Y5; \
	VPUNPCKLQDQ Y11, Y9, Y6; \
	VPUNPCKHQDQ Y11, Y9, Y7; \
	VMOVDQA Y4, (32*k+0)(DI); \
	VMOVDQA Y5, (32*k+32)(DI); \
	VMOVDQA Y6, (32*k+64)(DI); \
	VMOVDQA Y7, (32*k+96)(DI)

// BEGIN adds word k of the block and T[i] to a.
#define BEGIN(a, k, i) \
	VPBROADCASTD sines<>+(4*i)(SB), Y4; \
	VPADDD (32*k)(DI), Y4, Y4; \
	VPADDD Y4, a, a

// FINISH sets a to b + ((a + Y5) <<< s).
#define FINISH(a, b, s) \
	VPADDD Y5, a, a; \
	VPSLLD $s, a, Y5; \
	VPSRLD $(32-s), a, a; \
	VPOR Y5, a, a; \
	VPADDD b, a, a

// The steps of the four rounds. They use b as late as possible, because the step before is still computing it.
#define ROUND1(a, b, c, d, k, s, i) \
	BEGIN(a, k, i); \
	VPXOR c, d, Y5; \
	VPAND b, Y5, Y5; \
	VPXOR d, Y5, Y5; \
	FINISH(a, b, s)

#define ROUND2(a, b, c, d, k, s, i) \
	BEGIN(a, k, i); \
	VPANDN c, d, Y5; \
	VPADDD Y5, a, a; \
	VPAND b, d, Y5; \
	FINISH(a, b, s)

#define ROUND3(a, b, c, d, k, s, i) \
	BEGIN(a, k, i); \
	VPXOR c, d, Y5; \
	VPXOR b, Y5, Y5; \
	FINISH(a, b, s)

#define ROUND4(a, b, c, d, k, s, i) \
	BEGIN(a, k, i); \
	VPXOR Y12, d, Y5; \
	VPOR b, Y5, Y5; \
	VPXOR c, Y5, Y5; \
	FINISH(a, b, s)

// func blocks(words *[4][lanes]uint32, data *[lanes]*byte, n int)
TEXT ·blocks(SB), 0, $544-24
	MOVQ words+0(FP), DX
	MOVQ data+8(FP), SI
	MOVQ n+16(FP), CX
	MOVQ 0(SI), AX
	MOVQ 8(SI), BX
	MOVQ 16(SI), R8
	MOVQ 24(SI), R9
	MOVQ 32(SI), R10
	MOVQ 40(SI), R11
	MOVQ 48(SI), R12
	MOVQ 56(SI), R13
	XORQ SI, SI // offset of the block
	LEAQ 31(SP), DI
	ANDQ $-32, DI
	VPCMPEQD Y12, Y12, Y12 // all ones
	VMOVDQU 0(DX), Y0
	VMOVDQU 32(DX), Y1
	VMOVDQU 64(DX), Y2
	VMOVDQU 96(DX), Y3

block:
	LOAD(0)
	LOAD(4)
	LOAD(8)
	LOAD(12)

	ROUND1(Y0, Y1, Y2, Y3, 0, 7, 0)
	ROUND1(Y3, Y0, Y1, Y2, 1, 12, 1)
	ROUND1(Y2, Y3, Y0, Y1, 2, 17, 2)
	ROUND1(Y1, Y2, Y3, Y0, 3, 22, 3)
	ROUND1(Y0, Y1, Y2, Y3, 4, 7, 4)
	ROUND1(Y3, Y0, Y1, Y2, 5, 12, 5)
	ROUND1(Y2, Y3, Y0, Y1, 6, 17, 6)
	ROUND1(Y1, Y2, Y3, Y0, 7, 22, 7)
	ROUND1(Y0, Y1, Y2, Y3, 8, 7, 8)
	ROUND1(Y3, Y0, Y1, Y2, 9, 12, 9)
	ROUND1(Y2, Y3, Y0, Y1, 10, 17, 10)
	ROUND1(Y1, Y2, Y3, Y0, 11, 22, 11)
	ROUND1(Y0, Y1, Y2, Y3, 12, 7, 12)
	ROUND1(Y3, Y0, Y1, Y2, 13, 12, 13)
	ROUND1(Y2, Y3, Y0, Y1, 14, 17, 14)
	ROUND1(Y1, Y2, Y3, Y0, 15, 22, 15)

	ROUND2(Y0, Y1, Y2, Y3, 1, 5, 16)
	ROUND2(Y3, Y0, Y1, Y2, 6, 9, 17)
	ROUND2(Y2, Y3, Y0, Y1, 11, 14, 18)
	ROUND2(Y1, Y2, Y3, Y0, 0, 20, 19)
	ROUND2(Y0, Y1, Y2, Y3, 5, 5, 20)
	ROUND2(Y3, Y0, Y1, Y2, 10, 9, 21)
	ROUND2(Y2, Y3, Y0, Y1, 15, 14, 22)
	ROUND2(Y1, Y2, Y3, Y0, 4, 20, 23)
	ROUND2(Y0, Y1, Y2, Y3, 9, 5, 24)
	ROUND2(Y3, Y0, Y1, Y2, 14, 9, 25)
	ROUND2(Y2, Y3, Y0, Y1, 3, 14, 26)
	ROUND2(Y1, Y2, Y3, Y0, 8, 20, 27)
	ROUND2(Y0, Y1, Y2, Y3, 13, 5, 28)
	ROUND2(Y3, Y0, Y1, Y2, 2, 9, 29)
	ROUND2(Y2, Y3, Y0, Y1, 7, 14, 30)
	ROUND2(Y1, Y2, Y3, Y0, 12, 20, 31)

	ROUND3(Y0, Y1, Y2, Y3, 5, 4, 32)
	ROUND3(Y3, Y0, Y1, Y2, 8, 11, 33)
	ROUND3(Y2, Y3, Y0, Y1, 11, 16, 34)
	ROUND3(Y1, Y2, Y3, Y0, 14, 23, 35)
	ROUND3(Y0, Y1, Y2, Y3, 1, 4, 36)
	ROUND3(Y3, Y0, Y1, Y2, 4, 11, 37)
	ROUND3(Y2, Y3, Y0, Y1, 7, 16, 38)
	ROUND3(Y1, Y2, Y3, Y0, 10, 23, 39)
	ROUND3(Y0, Y1, Y2, Y3, 13, 4, 40)
	ROUND3(Y3, Y0, Y1, Y2, 0, 11, 41)
	ROUND3(Y2, Y3, Y0, Y1, 3, 16, 42)
	ROUND3(Y1, Y2, Y3, Y0, 6, 23, 43)
	ROUND3(Y0, Y1, Y2, Y3, 9, 4, 44)
	ROUND3(Y3, Y0, Y1, Y2, 12, 11, 45)
	ROUND3(Y2, Y3, Y0, Y1, 15, 16, 46)
	ROUND3(Y1, Y2, Y3, Y0, 2, 23, 47)

	ROUND4(Y0, Y1, Y2, Y3, 0, 6, 48)
	ROUND4(Y3, Y0, Y1, Y2, 7, 10, 49)
	ROUND4(Y2, Y3, Y0, Y1, 14, 15, 50)
	ROUND4(Y1, Y2, Y3, Y0, 5, 21, 51)
	ROUND4(Y0, Y1, Y2, Y3, 12, 6, 52)
	ROUND4(Y3, Y0, Y1, Y2, 3, 10, 53)
	ROUND4(Y2, Y3, Y0, Y1, 10, 15, 54)
	ROUND4(Y1, Y2, Y3, Y0, 1, 21, 55)
	ROUND4(Y0, Y1, Y2, Y3, 8, 6, 56)
	ROUND4(Y3, Y0, Y1, Y2, 15, 10, 57)
	ROUND4(Y2, Y3, Y0, Y1, 6, 15, 58)
	ROUND4(Y1, Y2, Y3, Y0, 13, 21, 59)
	ROUND4(Y0, Y1, Y2, Y3, 4, 6, 60)
	ROUND4(Y3, Y0, Y1, Y2, 11, 10, 61)
	ROUND4(Y2, Y3, Y0, Y1, 2, 15, 62)
	ROUND4(Y1, Y2, Y3, Y0, 9, 21, 63)

	VPADDD 0(DX), Y0, Y0
	VMOVDQU Y0, 0(DX)
	VPADDD 32(DX), Y1, Y1
	VMOVDQU Y1, 32(DX)
	VPADDD 64(DX), Y2, Y2
	VMOVDQU Y2, 64(DX)
	VPADDD 96(DX), Y3, Y3
	VMOVDQU Y3, 96(DX)
	ADDQ $64, SI
	CMPQ SI, CX
	JB block
	VZEROUPPER
	RET
