// Package podutil answers questions about a pod: whether it is ready, available or stopped, and what its conditions are.
//
// Its functions are pure.
package podutil
