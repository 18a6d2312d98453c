#include "textflag.h"

TEXT ·shiftClock(SB), NOSPLIT, $0-0
	MOVQ runtime·vdsoClockgettimeSym(SB), AX
	MOVQ AX, ·realClock(SB)
	LEAQ shifted<>(SB), AX
	MOVQ AX, runtime·vdsoClockgettimeSym(SB)
	RET

// clock_gettime(DI clock, SI *timespec), called as a C function.
TEXT shifted<>(SB), NOSPLIT|NOFRAME, $0-0
	MOVQ  ·realClock(SB), AX
	TESTL DI, DI             // CLOCK_REALTIME is 0
	JEQ   wall
	JMP   AX

wall:
	PUSHQ SI
	CALL  AX
	POPQ  SI
	MOVQ  ·offset(SB), CX
	MOVQ  (CX), CX
	ADDQ  CX, (SI)
	RET
