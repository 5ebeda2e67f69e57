package link

import (
	"syscall"
	"time"
	"unsafe"
)

// now also counts the time for which the machine was suspended, because a lease runs on meanwhile.
func now() time.Duration {
	const clockBoottime = 7
	var spec syscall.Timespec
	syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime, uintptr(unsafe.Pointer(&spec)), 0)
	return time.Duration(spec.Nano())
}
