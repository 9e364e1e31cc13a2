// Package server runs one server: a member of the Raft group that serves the API and, while it leads, runs the
// controllers. It checks the configuration and wires the packages below it, which have all the logic.
//
//	client -> listener -> api -> admission -> consensus -> fsm -> events -> watches, controllers
//
// Each constructor takes its inputs and returns a complete part, so you can read server.go from top to bottom.
//
// # Layers
//
// The directories below this package form layers. Each may import only those that are listed before it.
//
//	kinds        the API's types, with their defaults and validation
//	objects      queries and rules about stored objects, which many parts share
//	consensus    Raft and its storage
//	routes       the table of Holt's own routes: who may call each, and where it runs
//	auth         authentication and authorization
//	audit        the audit log
//	transport    the listener, the forwarder, and connections to other servers, agents and webhooks
//	collector    the one poller of what agents measure
//	admission    the checks that the leader runs on a write
//	controllers  the leader's control loops
//	scheduler    the placement of pods
//	api          the Kubernetes API, with CRDs and aggregation
//	sites        the wiring of Ingress and Gateway API
//	cluster      the data directory, credentials, bootstrap, membership, keys, upgrades and the virtual IP
//	backup       backups, restores and recovery
//	registry     pushed images
//	diagnosis    what is wrong, for holt why, holt status and the console
//	monitoring   metrics, alerts, and the history of changes, metrics and logs
//	console      the console's port, logins and live stream
//
// # Start
//
//  1. Run checks the Config (validate.go).
//  2. It locks the data directory, and loads the credentials, or joins a cluster, or creates one (credentials.Open). Then it
//     opens the audit log.
//  3. It opens the port, Raft and gossip (member.go). While Raft reads the data directory, clients get 503.
//  4. It builds admission (admission.go) and the API (api.go), starts the background services, and serves. Until the
//     server has caught up, it serves only the routes for joining and diagnosis.
//  5. The server becomes a member, catches up and waits to become a voter (membership.Joiner). It updates its certificate,
//     writes the kubeconfig and the join tokens, and reports ready.
//  6. Scheduled backups, certificate renewal, the updates of those files and the election for the virtual IP start. The
//     server also starts to follow the cluster's keys (rotation.go), samples metrics (history.go), and opens the
//     console's port (consoleport.go).
//
// From step 4 on the server may win an election. For each term it then writes the cluster's first objects, and runs the
// leader's services (leader.go) and the controllers (controllers.go).
//
// # Stop
//
//  1. The server transfers leadership while it still serves requests. It keeps announcing the virtual IP until step 3.
//  2. It stops accepting connections, and spends half a second asking its clients to use another server.
//  3. It cancels all services, waits for the writes in progress, closes watches and streams, and waits for the services.
//  4. It removes the virtual IP, closes Raft, gossip, the port and the audit log, and unlocks the data directory.
//
// If the API fails or the cluster rejects the server, the shutdown begins at step 3.
//
// Package backup/recovery works on the data directory of a server that is not running.
package server
