// Package fdstore keeps open sockets across a restart in systemd's file descriptor store.
//
// A process stores a socket through NOTIFY_SOCKET, and its successor finds it through LISTEN_FDS and LISTEN_FDNAMES.
// Without NOTIFY_SOCKET, nothing outlives the process. Relay takes systemd's role for a child process, and Exec does so for
// the next program that this process executes. Everything is safe for concurrent use.
package fdstore
