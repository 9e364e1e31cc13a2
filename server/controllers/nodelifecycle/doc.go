// Package nodelifecycle evicts the pods of nodes that are lost or tainted.
//
// The plan for a pod marks it not ready when its node is lost. It deletes the pod when its toleration of a NoExecute
// taint expires, and sets its DisruptionTarget condition in the same write. Evictions for a node's health are held back
// during and after an outage; see outage.go. Package podgc deletes the pods of nodes that no longer exist.
//
// A pod that may have a stand-in asks for one when its node fails, and withdraws the request when it is available again (see
// moves.go). The same file cancels the moves of drains that were abandoned. When a node shuts down, shutdown.go decides
// which of its pods wait for it.
//
// A StatefulSet's pod must not run twice, so a fenced pod stays until its lost node must have killed it (see
// internal/contract/nodes/fence). Its CSI volumes are then marked, so that package attachdetach detaches them at once. A pod
// that could not be replaced is marked as unfenced, and stays until its node confirms that it has stopped (see
// server/objects/failover).
package nodelifecycle
