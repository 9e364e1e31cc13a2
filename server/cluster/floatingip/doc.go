// Package floatingip keeps a provider's floating IP pointed at a live server, by running the operator's hook there.
//
// The leader asks all servers for a report once a second, and stores its choice of a holder in a ConfigMap (leader.go). It
// keeps the holder unless that server stops answering or its hook keeps failing, so an election alone moves nothing. The
// holder runs its hook for each revision of the ConfigMap (holder.go).
//
// Invariants:
//
//   - Each run follows a linearizable read that names this server as the holder, so no hook starts without a quorum.
//   - The ConfigMap only decides whether the hook runs. The hook's path and environment come from the server's own flags.
//   - Only root can change the hook, which is checked before each run (hook.go).
//
// The hook of a former holder may finish after that of the new one, and take the address back. Three things deal with that:
//
//   - A server kills its hook when it learns that it is no longer the holder.
//   - A holder runs its hook a second time, once any hook that started before its appointment has timed out. This covers a
//     former holder that is cut off, or that dies right after it has called the provider.
//   - A server whose hook has exited after its replacement reports that, and the leader rewrites the ConfigMap. This covers a
//     machine that was frozen for longer than the timeout.
//
// Any goroutine may call the methods of a Service, but only one at a time may call Hold, and only one Lead.
package floatingip
