// The program of a sandbox on amd64, in the syntax of Go's assembler. See ../pause_program.go.

#define SIGINT $2
#define SIGTERM $15
#define SIGCHLD $17
#define WNOHANG $1

TEXT pause(SB), 4, $0 // 4 is NOSPLIT
	// rt_sigprocmask(SIG_BLOCK, &all, NULL, 8)
	LEAQ    all<>(SB), SI
	XORL    DI, DI
	XORL    DX, DX
	PUSHQ   $8
	POPQ    R10
	PUSHQ   $14
	POPQ    AX
	SYSCALL

wait:
	// rt_sigtimedwait(&all, NULL, NULL, 8)
	LEAQ    all<>(SB), DI
	XORL    SI, SI
	XORL    DX, DX
	PUSHQ   $8
	POPQ    R10
	MOVL    $128, AX
	SYSCALL
	CMPL    AX, SIGCHLD
	JEQ     reap
	CMPL    AX, SIGTERM
	JEQ     exit
	CMPL    AX, SIGINT
	JNE     wait

exit:
	// exit(0)
	XORL    DI, DI
	PUSHQ   $60
	POPQ    AX
	SYSCALL

reap:
	// wait4(-1, NULL, WNOHANG, NULL), until no ended child is left
	PUSHQ   $-1
	POPQ    DI
	XORL    SI, SI
	PUSHQ   WNOHANG
	POPQ    DX
	XORL    R10, R10
	PUSHQ   $61
	POPQ    AX
	SYSCALL
	TESTL   AX, AX
	JGT     reap
	JMP     wait

// all is the set of all signals.
DATA all<>+0(SB)/8, $-1
GLOBL all<>(SB), 8, $8 // 8 is RODATA
