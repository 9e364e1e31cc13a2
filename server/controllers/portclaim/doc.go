// Package portclaim is the rule by which Services, Ingresses and Gateways share the ports on the nodes' addresses.
//
// A Service holds a port if its status says so. Sites, which are all Ingresses and Gateways together, may use every
// other port. The loadbalancer controller gives a Service a port that is not reserved, not held, and not claimed by an
// older site. All functions are pure.
package portclaim
