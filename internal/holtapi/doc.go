// Package holtapi has the paths and the JSON types of the routes below /holt/v1, which Holt's commands call besides the
// Kubernetes API. A command therefore needs no server code.
//
//	files            command                   served by
//	diagnosis*.go    holt why                  server/diagnosis/explain
//	overview*.go     holt status               server/diagnosis/overview
//	alert*.go        holt alerts               server/monitoring/alerts
//	plan.go          holt plan, holt deploy    server/api/plan
//	history*.go      holt history              server/monitoring/history/changes
//	logs.go          holt tail                 server/monitoring/history/logs
//	key*.go          holt keys                 server/cluster/keyring
//	rotation.go      holt rotate               server/cluster/rotation
//	members.go       holt member               server/cluster/membership
//	snapshot*.go     holt snapshot             server/backup
//	volumebackups.go holt volume               server/backup/volumes
//	images.go        holt deploy               a node, because only nodes have imported images and the logins of registries
//
// appid.go, changedfield.go and level.go have what several routes share. The routes that agents use too are described next to
// their protocols: see internal/join, internal/upgrade, internal/sites/feed and internal/contract. The types that only the
// console reads stay with their handlers.
//
// Commands and servers of different releases talk to each other, so a path, a JSON key or an enumerated value never changes.
// The URL of an alert receiver appears only in the body of a request, and none of the types about keys holds a secret.
package holtapi
