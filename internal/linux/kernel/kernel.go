package kernel

import (
	"fmt"
	"log/slog"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// Oldest is the first version of Linux that has all the system calls that an agent needs.
const Oldest = "5.12"

// required lists the newest of these calls, each with its use.
var required = []struct {
	number    uintptr
	name, use string
}{
	{unix.SYS_OPEN_TREE, "open_tree", "volumes"},               // Linux 5.2
	{unix.SYS_PIDFD_OPEN, "pidfd_open", "stopping containers"}, // 5.3
	{unix.SYS_OPENAT2, "openat2", "images"},                    // 5.6
	{unix.SYS_MOUNT_SETATTR, "mount_setattr", "volumes"},       // 5.12
}

// Check returns an error that lists the missing system calls and the oldest kernel that works.
// It also logs a line if the machine has swap.
func Check(log *slog.Logger) error {
	var missing []string
	for _, call := range required {
		const invalid = ^uintptr(0) // as a descriptor, a process ID, an address and flags
		if _, _, errno := unix.Syscall6(call.number, invalid, invalid, invalid, 0, 0, 0); errno == unix.ENOSYS {
			missing = append(missing, fmt.Sprintf("%s (for %s)", call.name, call.use))
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("this kernel (%s) lacks %s; boot Linux %s or newer", release(), strings.Join(missing, ", "), Oldest)
	}
	table, _ := os.ReadFile("/proc/swaps") // a kernel without swap has no such file
	if areas := swapAreas(string(table)); len(areas) > 0 {
		log.Info("swap is on; containers do not use it, but kernels older than 6.4 can write Secret volumes to swap", "swap", areas, "kernel", release())
	}
	return nil
}

func release() string {
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return "unknown"
	}
	return unix.ByteSliceToString(name.Release[:])
}

// swapAreas returns the devices and files that /proc/swaps lists below its heading.
func swapAreas(table string) []string {
	var areas []string
	_, rows, _ := strings.Cut(table, "\n")
	for row := range strings.Lines(rows) {
		if fields := strings.Fields(row); len(fields) > 0 {
			areas = append(areas, fields[0])
		}
	}
	return areas
}
