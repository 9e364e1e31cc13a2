// Command clients measures what the clients of an app see when a node fails, is drained, or the app is updated.
//
//	go run ./e2e/bench/clients -events power-cut,drain -cuts 5
//	go run ./e2e/bench/clients -quick -binary bin/holt-v0.4.0
//
//	app.go           the Deployment, its Service and its Ingress
//	path.go          the ways in which clients reach the app
//	traffic.go       the requests on each path, and the rows that they fill
//	connections.go   open connections to each pod, and when they break
//	failures.go      power cuts, frozen nodes and slow links
//	outages.go       outages after which the pods and their files should still be there
//	changes.go       drains and updates
//
// docs/develop/benchmark-method.md has the method. Each event gets a new cluster, which is removed afterward, also after an
// interrupt. If a run is killed, the next run removes its cluster.
package main
