package localcluster

import (
	"context"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/thread"
)

// onDisposableThread runs f on a separate thread, so f may change that thread's namespaces and cgroups. The thread has
// exited by the time onDisposableThread returns.
func onDisposableThread(f func() error) error {
	var tid int
	err := thread.Run(func() error {
		tid = unix.Gettid()
		return f()
	})
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	task := "/proc/self/task/" + strconv.Itoa(tid)
	// Wait for the thread even if f has failed. The wait can only time out, and f's error takes precedence over that.
	waitErr := poll(ctx, func() (bool, error) {
		_, err := os.Stat(task)
		return os.IsNotExist(err), nil
	})
	if err != nil {
		return err
	}
	return waitErr
}
