// Package port serves the console on a port of each server.
//
// The port is open only while the ConfigMap protected.ConsoleOpen exists. A port that cannot be opened is retried, and
// never stops the server. The port asks for no client certificate, because a browser would present it on behalf of any page.
// net/http therefore serves all of its connections.
//
// Requests go through the server's own API handler, so RBAC, limits and the audit log apply. An open request checks its
// token each second, and ends with its login.
//
// One goroutine calls Run. Any goroutine may call ServeLink.
package port
