// Package bootstrap writes the objects that the servers maintain themselves, so that every cluster has them.
//
//	start of each term   Run: the first namespaces, the API's Service, the keys, the default roles
//	during the term      KeepEndpoints: the API's EndpointSlice, and the objects of Run again, except for the roles
//	once in a cluster    AddStorageClasses: the classes sized and replicated, as soon as all servers know them
//	a new cluster        Run also stores its Secrets (the CA, the gossip key and the join tokens), and turns the volume trash on
//
// These writes skip admission, because the objects that admission needs are among them.
//
// The first join tokens expire after a day. TokenFiles replaces them, through the API, on each server that has the files.
//
// Only the leader calls Run, KeepEndpoints and AddStorageClasses. Any goroutine may use a Bootstrapper.
package bootstrap
