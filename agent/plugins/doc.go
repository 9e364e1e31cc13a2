// Package plugins finds the plug-ins of a node, as the kubelet's plugin watcher does. A plug-in makes a socket below
// plugins_registry, and the agent asks there for its type, name and endpoint. The handler of the type then registers it.
//
// Each socket has its own goroutine, so a plug-in that hangs delays no other. A failed registration is repeated. A socket that
// is made again at the same path is a new plug-in, and is registered after the old one was deregistered.
package plugins
