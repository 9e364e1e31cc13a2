// Package siteprocess runs agent/sites/httpproxy in a confined child of the agent. It contains the code of both processes.
//
// In the agent, a Supervisor holds what the child must serve, and keeps a child running. The child gets sockets, and
// never passes a client's bytes to the agent. The agent trusts nothing that the child sends: each message, log line
// and scrape is limited in size. Both sides are always the same binary, so the messages may change freely.
//
// The methods of Supervisor are safe for concurrent use. See agent/sites/DESIGN.md.
package siteprocess
