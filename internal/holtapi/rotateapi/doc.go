// Package rotateapi has the requests and the answers of holt rotate, which replaces the CA, the gossip key and the token key.
// The package server/cluster/rotation serves the route. It also stores a State as JSON, so that any leader can continue.
package rotateapi
