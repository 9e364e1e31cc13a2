// Package sleepwake puts idle apps to sleep, and wakes them when a node has a client for them. See DESIGN.md for the reasoning.
//
//	Awake --idle on all nodes--> FallingAsleep --all nodes hold new clients--> Asleep --a client or a change--> Waking --> Awake
//
// The package writes only an app's appsleep.Status. The controllers of ReplicaSets, StatefulSets and EndpointSlices obey it.
//
// Invariants:
//
//   - A pod stops only after every ready node has confirmed that it has no client for the app, and will hold new ones.
//   - A node that does not answer counts as busy.
//   - An app stays awake while something is known that could keep its pods from starting again.
//   - An app leaves Asleep only when all its pods are terminating, so no client is sent to a pod that is about to stop.
//   - An app that is scaled to zero or being deleted never wakes.
//   - Nodes are asked only when an app may have become idle, so a sleeping app causes no work.
//   - A plan never waits for a node, and a new leader needs nothing from the previous one.
package sleepwake
