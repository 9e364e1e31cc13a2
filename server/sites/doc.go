// Package sites lists the kinds that make sites, Ingresses and Gateways, for each part of a server that deals with sites:
// the feed, ACME, and the claims on hosts and ports. A new kind of site gets a line in each list.
//
//	sitefeed     streams the objects of sites to the nodes that serve them
//	acmestate    the settings and the records of ACME, as objects
//	gatewayapi   the definitions of the Gateway API
//
// Their controllers are ingress, gateway and acme in server/controllers. The reasons are in agent/sites/DESIGN.md.
//
// Any goroutine may use a Sites.
package sites
