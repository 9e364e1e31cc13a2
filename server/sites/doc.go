// Package sites lists the kinds that define sites, which are Ingresses and Gateways, for each part of a server that deals with
// them: the feed, ACME, and the claims on hosts and ports. To add a kind of site, add a line to each list.
//
//	sitefeed     streams the objects of sites to the nodes that serve them
//	acmestate    the settings and the records of ACME, as objects
//	gatewayapi   the Gateway API CRDs
//
// Their controllers are ingress, gateway and acme in server/controllers. See agent/sites/DESIGN.md for the reasons.
//
// Any goroutine may use a Sites.
package sites
