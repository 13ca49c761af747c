// The program of a sandbox on arm64, in the syntax of Go's assembler. See ../pause_program.go.

#define SIGINT $2
#define SIGTERM $15
#define SIGCHLD $17
#define WNOHANG $1

// CLEAR sets register Rn to 0. It and MOVZ reproduce the exact bytes of the image that nodes already have. MOVD would
// work too, but its encoding differs, so every node would have to load a new image.
#define CLEAR(n) WORD $(0xd2800000 + n)

TEXT pause(SB), 4, $0 // 4 is NOSPLIT
	// rt_sigprocmask(SIG_BLOCK, &all, NULL, 8)
	ADR     all, R1
	CLEAR(0)
	CLEAR(2)
	MOVZ    $8, R3
	MOVZ    $135, R8
	SVC

wait:
	// rt_sigtimedwait(&all, NULL, NULL, 8)
	ADR     all, R0
	CLEAR(1)
	CLEAR(2)
	MOVZ    $8, R3
	MOVZ    $137, R8
	SVC
	CMPW    SIGCHLD, R0
	BEQ     reap
	CMPW    SIGTERM, R0
	BEQ     exit
	CMPW    SIGINT, R0
	BNE     wait

exit:
	// exit(0)
	CLEAR(0)
	MOVZ    $93, R8
	SVC

reap:
	// wait4(-1, NULL, WNOHANG, NULL), until no ended child is left
	MOVD    $-1, R0
	CLEAR(1)
	MOVZ    WNOHANG, R2
	CLEAR(3)
	MOVZ    $260, R8
	SVC
	CMPW    $0, R0
	BGT     reap
	B       wait

all: // the set of all signals
	DWORD   $-1
