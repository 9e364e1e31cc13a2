package api

// writeStack is the frame that growStack asks for, in bytes: with it, the deepest writes fit on the stack of 32 KiB that the
// runtime then gives.
const writeStack = 20 << 10

// growStack gives the calling goroutine the stack that a write needs. A new or long idle goroutine has a
// stack of a few kilobytes. On the way down into managedFields the runtime would double it again and again, and each time
// copy all frames and put right every pointer into them: a tenth of the CPU time of a create. Called where there are few
// frames yet, this is one copy of little.
//
//go:noinline
func growStack() {
	var room [writeStack]byte
	touch(&room)
}

// touch keeps the compiler from leaving the room away.
//
//go:noinline
func touch(*[writeStack]byte) {}
