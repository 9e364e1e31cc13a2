package localcluster

import (
	"context"
	"os"
	"runtime"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// onDisposableThread runs f on a separate thread, so f may change that thread's namespaces and cgroups. The thread has
// exited by the time onDisposableThread returns.
func onDisposableThread(f func() error) error {
	type result struct {
		tid int
		err error
	}
	done := make(chan result, 1)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == os.Getpid() {
			// The process's main thread cannot exit. While this goroutine holds it, the next one gets another.
			err := onDisposableThread(f)
			runtime.UnlockOSThread()
			done <- result{err: err}
			return
		}
		// A goroutine that returns without unlocking takes its thread with it.
		done <- result{tid: unix.Gettid(), err: f()}
	}()
	r := <-done
	if r.tid == 0 {
		return r.err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	task := "/proc/self/task/" + strconv.Itoa(r.tid)
	// Wait for the thread even if f has failed. The wait can only time out, and f's error takes precedence over that.
	waitErr := poll(ctx, func() (bool, error) {
		_, err := os.Stat(task)
		return os.IsNotExist(err), nil
	})
	if r.err != nil {
		return r.err
	}
	return waitErr
}
