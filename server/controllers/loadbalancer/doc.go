// Package loadbalancer gives addresses to the Services of the type LoadBalancer that have no class.
//
// With a range, each Service gets addresses of its own, which agents announce. Without a range it gets ports on the
// nodes' addresses, by the rule of package portclaim. A status that another program has changed is left to that program.
//
// One plan covers all load balancers, because two plans on one view could choose the same address. A plan's writes can
// fail one by one, so an address or a port that a plan releases is free only in the next plan.
//
// The controller holds no state.
package loadbalancer
