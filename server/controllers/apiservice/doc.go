// Package apiservice contains the two controllers that aggregated API servers need.
//
// One writes the Available condition of APIServices, from checks that run outside the plan. The other publishes the
// ConfigMap that tells API servers how to authenticate the front proxy and clients. Neither keeps any state.
package apiservice
