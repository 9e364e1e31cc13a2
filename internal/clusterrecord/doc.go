// Package clusterrecord stores which cluster a server belongs to, in a file outside the server's data directory.
//
// An empty data directory looks the same on a new machine as on one whose data disk is not mounted. The record lies on the
// disk that has the configuration, so it tells the two apart. The server writes and checks it, holt reset removes it, and
// each host of a local cluster has its own. It holds no secret.
package clusterrecord
