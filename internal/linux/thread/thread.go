package thread

import "runtime"

// Packages are initialized by the main goroutine on the main thread, and a lock that is taken here lasts into main.
func init() { runtime.LockOSThread() }

// Run calls f on a disposable thread, and returns its error. The thread exits shortly afterwards.
func Run(f func() error) error {
	return onNewGoroutine(func() error {
		runtime.LockOSThread() // never unlocked, so the thread exits with the goroutine
		return f()
	})
}

// onNewGoroutine calls f on another goroutine and waits for it. If f calls runtime.Goexit, as a failing test does, the
// caller's goroutine exits too.
func onNewGoroutine(f func() error) error {
	result := make(chan error, 1)
	go func() {
		defer close(result)
		result <- f()
	}()
	err, returned := <-result
	if !returned {
		runtime.Goexit()
	}
	return err
}

// Thread is a disposable thread that keeps its state from one call to the next.
type Thread struct{ work chan func() }

// New starts a Thread. It lives until End is called or the process exits.
func New() *Thread {
	t := &Thread{work: make(chan func())}
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread exits with the goroutine
		for f := range t.work {
			f()
		}
	}()
	return t
}

// Do runs f on the thread and waits for it.
func (t *Thread) Do(f func()) {
	done := make(chan struct{})
	t.work <- func() {
		defer close(done)
		f()
	}
	<-done
}

// End terminates the thread. The children that it has started get their parent-death signal.
func (t *Thread) End() { close(t.work) }
