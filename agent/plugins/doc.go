// Package plugins discovers the plugins on a node, as the kubelet's plugin watcher does. A plugin creates a socket below
// plugins_registry, and the agent asks it there for its type, name and endpoint. The handler for that type then registers it.
//
// Each socket has its own goroutine, so a plugin that hangs does not delay the others. A failed registration is retried. A
// socket that is recreated at the same path counts as a new plugin, and is registered after the old one has been
// deregistered.
package plugins
