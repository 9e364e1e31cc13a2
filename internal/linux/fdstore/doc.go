// Package fdstore keeps open sockets across a restart in systemd's file descriptor store.
//
// A process stores a socket through NOTIFY_SOCKET, and its successor finds it by LISTEN_FDS and LISTEN_FDNAMES. Without
// NOTIFY_SOCKET nothing outlives the process. Relay does systemd's part for a child process, and Exec for the next
// program of this process. All is safe for concurrent use.
package fdstore
