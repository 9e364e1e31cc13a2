// Package serverdir knows the files with which a server's data directory belongs to a cluster, and tells whether a directory
// is empty, in use, or in the middle of a restore.
//
//	tls/                       the server's certificate and the CAs, written last when it creates or joins a cluster
//	gossip.key, cluster.json   the gossip keys, and the settings that all nodes share
//	keyring.json               the keys that encrypt the directory, unless they are kept elsewhere
//	bootstrap.json             the secrets of a new cluster, until they are in the state
//	raft/                      the state, which belongs to package consensus
//	raft.new/                  the state while a restore writes it
//	admin.kubeconfig, server-token, agent-token   files for the administrator
//
// A process must hold the directory's Lock before it writes there.
package serverdir
