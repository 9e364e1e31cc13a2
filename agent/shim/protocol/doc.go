// Package protocol defines the messages between an agent and a shim, and their framing on the shim's socket.
//
// One connection carries one Request, then its Response. After OpWatch, a State
// follows at once and again at every change until either side closes. A message
// is one line of JSON of at most MaxMessage bytes. The socket is a path inside
// the pod's directory with mode 0600 (never abstract, CVE-2020-15257), and the shim
// answers only peers that have its own UID.
//
// After OpExec and a Response without an error, both sides send frames: a byte
// for the kind, four for the length (big endian), the content. The shim sends
// output and a final FrameExit. The client sends input and terminal sizes. If the
// client disconnects early, the shim kills the process with its session. OpAttach
// uses the same frames for a container's first process, which outlives the client.
//
// After OpPause, a Response without an error says that the pod is frozen. The client ends the pause with OpResume. The shim
// sends a second Response once it has thawed the pod, which has no error only if the pause lasted until OpResume. If the
// pause breaks earlier, that Response comes at once. If the client disconnects, the shim thaws the pod.
//
// Both sides may be of different versions, since a shim outlives an upgrade of
// its agent: fields are only added, and unknown ones are ignored.
//
// The functions hold no state and may be called from any goroutine; one
// connection belongs to one goroutine per direction.
package protocol
