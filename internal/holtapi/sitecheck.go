package holtapi

import (
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
)

// PathSiteCheck answers a GET with a SiteCheck. The parameters are namespace; service, once for each Service that may get Holt's own
// requests; and requests, which is how many of those each path gets, unless the sites are slow.
const PathSiteCheck = "/holt/v1/site-check"

// MaxSiteCheckRequests is the highest value of the parameter requests.
const MaxSiteCheckRequests = 16

// MaxSiteCheckTime bounds a check whose nodes do not answer.
const MaxSiteCheckTime = 2 * nodestats.MaxCheckTime

// SiteCheck says how the sites of a namespace have answered for a moment.
type SiteCheck struct {
	Paths []CheckedPath `json:"paths"`
	// Incomplete says why some of Holt's own requests could not be sent.
	Incomplete string `json:"incomplete,omitempty"`
	// UnusedPods names the pods that are stopping, and to which no client of a Service is still connected. It leaves out those for
	// which that is unknown.
	UnusedPods []string `json:"unusedPods,omitempty"`
}

// CheckedPath counts the requests for one host and path that a site declares.
type CheckedPath struct {
	nodestats.Target
	// Own counts Holt's own requests. They are kept apart from those of the visitors, who ask for other URLs.
	Own      guard.Tally `json:"own,omitzero"`
	Visitors guard.Tally `json:"visitors,omitzero"`
	// Outcomes counts the requests of both kinds that were not served.
	Outcomes nodestats.Outcomes `json:"outcomes,omitempty"`
}

// Plus returns the sum, with the Target of p.
func (p CheckedPath) Plus(other CheckedPath) CheckedPath {
	sum := CheckedPath{Target: p.Target, Own: p.Own.Plus(other.Own), Visitors: p.Visitors.Plus(other.Visitors), Outcomes: nodestats.Outcomes{}}
	for _, outcomes := range []nodestats.Outcomes{p.Outcomes, other.Outcomes} {
		for outcome, count := range outcomes {
			sum.Outcomes[outcome] += count
		}
	}
	return sum
}
