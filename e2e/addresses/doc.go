// Package addresses tests the elections of the virtual IP and of the load balancers' addresses on real bridges.
//
// Each machine is a network namespace with two processes, which run only the server's and the agent's election.
package addresses
