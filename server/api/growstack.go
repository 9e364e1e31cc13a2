package api

// writeStack is the size of growStack's frame, in bytes. It makes the runtime allocate a stack of 32 KiB, which is enough
// for the deepest writes.
const writeStack = 20 << 10

// growStack gives the calling goroutine the stack that a write needs. A new or long idle goroutine has a stack of a few
// kilobytes. On the way down into managedFields, the runtime would double it several times, each time copying all frames
// and adjusting every pointer into them. That takes a tenth of the CPU time of a create. Growing the stack early, while it
// has few frames, takes one small copy.
//
//go:noinline
func growStack() {
	var frame [writeStack]byte
	touch(&frame)
}

// touch keeps the compiler from optimizing the array away.
//
//go:noinline
func touch(*[writeStack]byte) {}
