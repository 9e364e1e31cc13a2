// Package memberapi has the requests and the answers of holt member, which lists servers and transfers leadership.
// The package server/cluster/membership serves them at join.PathMembers, where servers also ask to become members.
package memberapi
