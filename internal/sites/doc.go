// Package sites holds the code that servers and agents share for sites, which are the hosts and routes of Ingresses and
// Gateways.
//
// Package feed defines the stream of objects from a server to an agent, and packages ingress and gateway translate those
// objects into a routing.Table. Package nginxconf parses the nginx snippets in Ingress annotations, external describes
// backends outside the cluster, and acmechallenge carries the responses to ACME challenges. They are used by server/sites
// and agent/sites.
package sites
