// Package sites holds what servers and agents share about sites: the hosts and routes of Ingresses and Gateways.
//
// feed is the stream of objects from a server to an agent. ingress and gateway translate those objects into the table of
// routing. nginxconf parses the snippets of Ingresses. external describes the hosts outside the cluster that sites dial.
// acmechallenge carries the answers to ACME challenges. The two sides are server/sites and agent/sites.
package sites
