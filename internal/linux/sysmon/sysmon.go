package sysmon

import (
	"os"
	"strconv"
	"time"
)

// Calm lets the monitor's timers expire up to slack late. A goroutine that blocks in a system call then keeps its processor that much
// longer. Threads that the monitor starts inherit the slack, and so do their child processes.
//
// The monitor is the first thread that Go starts. Errors are ignored, because a failure only costs CPU time.
func Calm(slack time.Duration) {
	tasks, err := os.Open("/proc/self/task")
	if err != nil {
		return
	}
	defer tasks.Close()
	if ids, _ := tasks.Readdirnames(2); len(ids) == 2 {
		_ = os.WriteFile("/proc/"+ids[1]+"/timerslack_ns", strconv.AppendInt(nil, slack.Nanoseconds(), 10), 0)
	}
}
