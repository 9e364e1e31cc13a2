// Package claimdata serves holtapi.PathClaimData, with which holt deploy finds the data of deleted PersistentVolumeClaims.
//
// Only a caller who may list Nodes, whose reports show it anyway, learns of the data of an earlier namespace with the same name.
// Any server can answer, and any goroutine may use the handler.
package claimdata
