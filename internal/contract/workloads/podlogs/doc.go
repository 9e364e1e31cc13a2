// Package podlogs is how a server reads the logs of existing and deleted pods from a node, and how it turns their history off.
//
// A request is a POST of JSON. An answer is a sequence of JSON values, so that the server can bound each value. The node keeps
// no state between requests.
package podlogs
