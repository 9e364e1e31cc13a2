// Package nodelifecycle evicts the pods of nodes that are lost or tainted.
//
// The plan for a pod marks it not ready when its node is lost. It deletes the pod when its toleration of a NoExecute
// taint ends. Evictions for a node's health are held back during and after an outage; outage.go has these rules.
// Package podgc deletes the pods of nodes that no longer exist.
//
// A pod of a StatefulSet must not run twice. A fenced pod stays until its lost node must have ended it (internal/contract/fence).
// Its CSI volumes are then marked, so that package attachdetach detaches them at once.
// A pod that could not be replaced is marked as unfenced, and stays until its node confirms its end (server/objects/failover).
package nodelifecycle
