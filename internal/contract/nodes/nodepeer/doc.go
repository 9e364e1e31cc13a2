// Package nodepeer is what every node needs of the other nodes: each Node's addresses, subnets, labels and readiness, and the
// endpoints of each EndpointSlice.
//
// An agent asks for these views with a query parameter of the list and the watch. A view is the object with fewer fields.
package nodepeer
