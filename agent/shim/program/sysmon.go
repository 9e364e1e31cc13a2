//go:build linux && cgo

package program

import "os"

// calmSysmon lets the timers of Go's monitor thread expire up to 2 ms late. That thread wakes every 20 µs while a process makes
// system calls, which costs a container's init a tenth of its CPU time. The init has one goroutine at work, so it needs no monitor.
//
// The monitor is the first thread that Go starts. The container's command replaces the main thread, and inherits nothing of this.
// A failure costs only time.
func calmSysmon() {
	tasks, err := os.Open("/proc/self/task")
	if err != nil {
		return
	}
	defer tasks.Close()
	if ids, _ := tasks.Readdirnames(2); len(ids) == 2 {
		_ = os.WriteFile("/proc/"+ids[1]+"/timerslack_ns", []byte("2000000"), 0)
	}
}
