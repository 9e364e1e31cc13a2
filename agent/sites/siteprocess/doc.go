// Package siteprocess runs agent/sites/httpproxy in a confined child of the agent. It has both sides.
//
// In the agent, a Supervisor holds what the child must serve, and keeps a child running. The child gets sockets, and
// never passes a client's bytes to the agent. The agent trusts nothing that the child sends: each message, log line
// and scrape has a bound. Both sides are always the same binary, so the messages may change freely.
//
// The methods of Supervisor are safe for concurrent use. agent/sites/DESIGN.md has the reasons.
package siteprocess
