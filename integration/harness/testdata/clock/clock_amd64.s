#include "textflag.h"

// shifted is clock_gettime(DI, SI) of C, for the clocks 0 and 1. It begins again if the offset has changed meanwhile.
TEXT ·shifted(SB),NOSPLIT|NOFRAME,$0-0
again:
	MOVQ	·offsets(SB), AX
	PUSHQ	(AX)(DI*8)
	PUSHQ	DI
	PUSHQ	SI
	MOVQ	·original(SB), AX
	CALL	AX
	POPQ	SI
	POPQ	DI
	POPQ	CX
	MOVQ	·offsets(SB), DX
	CMPQ	CX, (DX)(DI*8)
	JNE	again
	ADDQ	CX, (SI)
	RET

TEXT ·addressOfShifted(SB),NOSPLIT,$0-8
	LEAQ	·shifted(SB), AX
	MOVQ	AX, ret+0(FP)
	RET
