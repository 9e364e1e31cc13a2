// Package networks tests clusters on the networks that users have: rented servers with and without a private link, cloud machines
// behind 1:1 NAT, and homes behind masquerading routers.
//
// The test binary runs in a network namespace of its own, which is "the internet" and has no way out. Each machine is a further
// namespace. make e2e-networks runs the same tests with 100 ms of delay and 1 % loss between any two sites.
package networks
